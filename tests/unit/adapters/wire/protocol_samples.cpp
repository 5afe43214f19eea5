#include "unit/adapters/wire/protocol_samples.hpp"

#include <algorithm>
#include <deque>
#include <optional>
#include <random>
#include <span>
#include <tuple>
#include <type_traits>

#include "adapters/wire/protocol.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {

namespace {

// The fields of each struct, once for filling and comparing. A new field does not compile until it is here.

#define PEERQ_FIELDS(Type, ...)        \
  auto fields_of(auto& value, Type*) { \
    auto& [__VA_ARGS__] = value;       \
    return std::tie(__VA_ARGS__);      \
  }
PEERQ_FIELDS(port::Hello, a, b, c, d, e)
PEERQ_FIELDS(port::Greeting, a, b, c, d, e)
PEERQ_FIELDS(port::Refusal, a)
PEERQ_FIELDS(port::CancelCall, a, b)
PEERQ_FIELDS(port::LeaseProof, a, b)
/// The last four fields are the node's own budget, and are not sent.
auto fields_of(auto& value, port::StoreUsage*) {
  auto& [a, b, c, d, note_room, lease_room, is_log_exhausted, replica_room] = value;
  return std::tie(a, b, c, d);
}
PEERQ_FIELDS(Error, a, b)
PEERQ_FIELDS(MessageId, a, b)
PEERQ_FIELDS(ClusterId, a)
PEERQ_FIELDS(engine::LeaseRef, a, b)
PEERQ_FIELDS(engine::QueueStats, a, b, c, d, e, f)
PEERQ_FIELDS(engine::MessagePage, a, b, c)
PEERQ_FIELDS(engine::Hold, a, b, c, d)
PEERQ_FIELDS(engine::Explanation, a, b, c)
PEERQ_FIELDS(engine::GroupPage, a, b)
PEERQ_FIELDS(engine::UserSummary, a, b, c, d, e, f, g)
PEERQ_FIELDS(port::PeerEnvelopes, a)
PEERQ_FIELDS(port::BootstrapStatus, a, b, c, d)
PEERQ_FIELDS(port::Server, a, b, c)
PEERQ_FIELDS(port::LogRecord, a, b, c, d)
PEERQ_FIELDS(port::SnapshotMeta, a, b, c, d, e)
PEERQ_FIELDS(port::AppendEntries, a, b, c, d)
PEERQ_FIELDS(port::AppendResult, a, b)
PEERQ_FIELDS(port::RequestVote, a, b, c, d)
PEERQ_FIELDS(port::VoteResult, a, b)
PEERQ_FIELDS(port::TimeoutNow, a, b)
PEERQ_FIELDS(port::SnapshotOffer, a, b, c, d)
PEERQ_FIELDS(port::SnapshotRequest, a, b)
PEERQ_FIELDS(port::SnapshotChunk, a, b, c)
PEERQ_FIELDS(StateDigest, a, b)
PEERQ_FIELDS(port::StatusReport, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u)
PEERQ_FIELDS(port::DiskReport, a, b, c, d)
PEERQ_FIELDS(port::PeerProgress, a, b, c)
PEERQ_FIELDS(port::DiskUsage, a, b, c)
PEERQ_FIELDS(port::ClusterView, a, b, c, d, e)
#undef PEERQ_FIELDS

/// Without `blocked_by` and the later fields, which are tested through the API: golden frames are older.
auto fields_of(auto& group, engine::GroupInfo*) {
  auto& [a, b, c, d, e, f, g, h, blocked_by, parked_by_failure, last_error] = group;
  return std::tie(a, b, c, d, e, f, g, h);
}

/// Without the deduplication ids, which are tested through the API: golden frames are older.
auto fields_of(auto& message, engine::MessageInfo*) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, held_id] = message;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p);
}
auto fields_of(auto& schedule, engine::ScheduleInfo*) {
  auto& [a, b, c, deduplication_id] = schedule;
  return std::tie(a, b, c);
}

/// A peer's traits are tested in protocol_test.cpp: golden frames are older.
auto fields_of(auto& peer, port::PeerView*) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, traits] = peer;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n);
}

/// The last three are tested through a bridge and through workers: golden frames are older.
auto fields_of(auto& grant, engine::Grant*) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, time_to_live_ms, expired_leases, keeps_turn] = grant;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k);
}

/// Scans are tested through the API: golden frames are older.
auto fields_of(auto& request, engine::PageRequest*) {
  auto& [a, b, c, d, e, f, scan, part] = request;
  return std::tie(a, b, c, d, e, f);
}

/// Without what only peers say: golden frames are older.
auto fields_of(auto& login, port::Login*) {
  auto& [method, user, proof, peer, joining_address] = login;
  return std::tie(method, user, proof);
}
auto fields_of(auto& welcome, port::Welcome*) {
  auto& [principal, now, proof, peers, peers_as_of, founders, cluster, has_quorum] = welcome;
  return std::tie(principal, now);
}
auto fields_of(auto& ping, port::Ping*) {
  auto& [number, keep_alive_ms] = ping;
  return std::tie(number);
}
auto fields_of(auto& pong, port::Pong*) {
  auto& [number, now, leader, has_no_leader, keep_alive_ms, has_rival] = pong;
  return std::tie(number, now);
}

/// Without the step of a backup, which only one question has, and the fields of extended_heads_test.cpp.
/// Questions about topics, and their answers, are tested through the API.
auto fields_of(auto& ask, port::Ask*) {
  auto& [a, b, c, d, e, f, g, h, i, backup, allows_partial, of_topics] = ask;
  return std::tie(a, b, c, d, e, f, g, h, i);
}

/// Times of creation are tested through the API, and the other last fields in extended_heads_test.cpp and
/// shards_test.cpp, and the cause in encodings_test.cpp.
auto fields_of(auto& answer, port::Answer*) {
  auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, cluster, shards, backup, created, is_shard_down,
         parts_to_avoid, missing_shards, spreading, handover, report, cause] = answer;
  return std::tie(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q);
}

/// Without the placement of a spread queue's parts, which is not transmitted.
auto fields_of(auto& config, engine::QueueConfig*) {
  auto& [a, b, c, d, e, f, g, h, spreading, role, topic] = config;
  return std::tie(a, b, c, d, e, f);
}

/// Whose directory it is stands elsewhere.
auto fields_of(auto& identity, port::Identity*) {
  auto& [cluster, peer, receipt_key, first_queue] = identity;
  return std::tie(cluster, receipt_key, first_queue);
}

/// Of a reply and its items, what is carried.
auto fields_of(auto& item, engine::ItemReply*) {
  auto& [code, id, granted_ms, gone, returned, deduplicated, requester_gone, deferred] = item;
  return std::tie(code, id, granted_ms, gone, returned, deduplicated, requester_gone);
}
auto fields_of(auto& reply, engine::Reply*) {
  auto& [code, detail, items, grants, skipped, by_subscriber, count, config, to_configure] = reply;
  return std::tie(items, grants, skipped, count);
}

template <class T>
concept HasFields = requires(T& value) { fields_of(value, static_cast<std::remove_const_t<T>*>(nullptr)); };

template <class T>
auto fields(T& value) {
  return fields_of(value, static_cast<std::remove_const_t<T>*>(nullptr));
}

constexpr auto last_of(engine::MessageState) { return engine::MessageState::moving; }
constexpr auto last_of(engine::HoldKind) { return engine::HoldKind::group_order; }
constexpr auto last_of(GroupState) { return GroupState::paused; }
constexpr auto last_of(port::Question) { return port::Question::list_users; }
constexpr auto last_of(port::LoginMethod) { return port::LoginMethod::key; }
constexpr auto last_of(port::PeerStage) { return port::PeerStage::damaged; }
constexpr auto last_of(port::Reachability) { return port::Reachability::unreachable; }
constexpr auto last_of(port::PeerProblem) { return port::PeerProblem::not_applying; }
constexpr auto last_of(port::ServerRole) { return port::ServerRole::spare; }
/// Not the last any more: golden frames are made of it.
constexpr auto last_of(errc) { return errc::shm_corrupt; }

}  // namespace

/// Fills structs: with seed 0 every field, each with another number; else at random.
class Filler {
 public:
  explicit Filler(std::uint64_t seed) : full_(seed == 0), random_(seed) {}

  std::uint64_t number() { return full_ ? ++last_ : random_() >> (random_() % 64); }
  bool has() { return full_ || random_() % 3 != 0; }
  std::size_t count() { return full_ ? 2 : random_() % 5; }

  void fill(bool& value) { value = has(); }
  void fill(std::string& value) {
    value =
        full_ ? "text " + std::to_string(number()) : std::string(random_() % 40, static_cast<char>(number()));
  }
  void fill(SharedBytes& value) {
    // Small ones, those that are parts of their own, and some that are not whole words.
    const std::size_t size = full_ ? 16 : random_() % 5 * 512 + random_() % 2 * (random_() % 9);
    value = SharedBytes::copy(as_bytes(std::string(size, static_cast<char>(number()))));
    if (size == 0) value = {};
  }
  void fill(engine::Payload& value) { fill(value.bytes); }
  void fill(port::EntryType& value) { value = static_cast<port::EntryType>(1 + number() % 3); }
  void fill(port::AppendEntries& value) {
    fill(value.previous_term);
    fill(value.committed);
    fill(value.records);
    value.previous = LogIndex(number() / 2);
    LogIndex index = value.previous;
    for (auto& record : value.records) record.index = index = next(index);
  }
  /// The golden frames have no `is_idle`, `is_replicated`, disk, zone or round, and none of the later fields.
  void fill(port::StatusReport& value) {
    const auto fill_all = [&](auto&... field) { (fill(field), ...); };
    fill_all(value.may_lead, value.entry_version, value.compared_at, value.digest, value.is_agreed,
             value.is_full, value.wall, value.view, value.problem, value.term, value.last,
             value.acknowledged);
    if (full_) return;
    fill_all(value.is_idle, value.is_replicated, value.disk, value.zone, value.round, value.cluster_version,
             value.is_new, value.lists_itself, value.awaits_takeover);
  }
  /// The golden frames have no version.
  void fill(port::BootstrapStatus& value) {
    fill(value.peer);
    fill(value.identity);
    fill(value.members);
    if (!full_) fill(value.entry_version);
  }
  /// The golden frames have no condition of a disk, no cut links and no zones.
  void fill(port::PeerView& peer) {
    const auto fill_all = [&](auto&... field) { (fill(field), ...); };
    fill_all(peer.server, peer.stage, peer.drained, peer.has, peer.lacks_bytes, peer.silent_for,
             peer.progress, peer.reachability, peer.problem);
    if (!full_ && has())
      fill_all(peer.is_disk_slow, peer.is_disk_low, peer.cut_off_from, peer.zone, peer.disk);
  }
  /// The golden frames have no access keys.
  void fill(engine::UserSummary& user) {
    const auto fill_all = [&](auto&... field) { (fill(field), ...); };
    fill_all(user.name, user.principal, user.administrator, user.has_password, user.keys, user.rights);
    if (!full_ && has()) fill(user.access_keys);
  }
  /// The golden frames have no schedule with its message.
  void fill(engine::ScheduleInfo& schedule) {
    fill(schedule.name);
    fill(schedule.row);
    if (!full_ && has()) fill(schedule.payload);
  }
  void fill(QueueOptions& value) {
    if (has()) value = unusual_options();
  }
  void fill(engine::QueueRow& row) {
    fill(row.ready);
    fill(row.sent);
    if (has()) fill(row.credits[3]);
  }
  void fill(engine::NoteRow& row) {
    if (!has()) return;
    row.cause = engine::Cause::rejected;
    fill(row.last_error);
  }
  void fill(engine::RedriveRow& row) { fill(row.moved); }
  void fill(engine::ScheduleRow& row) {
    row.missed = MissedRuns::all;
    fill(row.specification);
    fill(row.runs);
  }
  void fill(engine::OutcomeRow& row) {
    row.fate = engine::Fate::failed;
    fill(row.result);
  }
  template <class Tag, class Number>
  void fill(StrongId<Tag, Number>& id) {
    fill(id.value);
  }
  void fill(Sequence& value) { fill(value.value); }
  void fill(Milliseconds& value) { value = Milliseconds(number() / 2); }
  void fill(WallTime& value) { fill(value.ms); }
  void fill(LeaseTime& value) { fill(value.us); }
  void fill(SteadyTime& value) { fill(value.ns); }
  void fill(Rights& value) { value = Rights::of_bits(static_cast<std::uint8_t>(number())) & Rights::all(); }
  template <class A, class B>
  void fill(std::pair<A, B>& value) {
    fill(value.first);
    fill(value.second);
  }
  void fill(std::string_view& value) {
    fill(texts_.emplace_back());
    value = texts_.back();
  }
  template <class T>
  void fill(std::optional<T>& value) {
    if (has()) fill(value.emplace());
  }
  /// Golden frames are older.
  void fill(std::optional<GroupState>& value) {
    if (!full_ && has()) fill(value.emplace());
  }
  template <class T>
  void fill(std::vector<T>& values) {
    values.resize(count());
    for (auto& value : values) fill(value);
  }
  template <std::size_t size>
  void fill(std::array<std::byte, size>& bytes) {
    for (auto& byte : bytes) byte = static_cast<std::byte>(number());
  }
  template <class T>
  void fill(T& value) {
    if constexpr (HasFields<T>) {
      std::apply([&](auto&... field) { (fill(field), ...); }, fields(value));
    } else if constexpr (std::is_enum_v<T>) {
      value = static_cast<T>(number() % (static_cast<std::uint64_t>(last_of(T{})) + 1));
    } else {
      static_assert(std::is_arithmetic_v<T>);
      value = static_cast<T>(number());
    }
  }

 private:
  bool full_;
  std::mt19937_64 random_;
  std::uint64_t last_ = 0;
  std::deque<std::string> texts_;
};

namespace {

template <class T>
bool same_value(const T& a, const T& b);

bool same_value(const SharedBytes& a, const SharedBytes& b);
bool same_value(const port::PeerMessage& a, const port::PeerMessage& b);
bool same_value(const port::PeerEnvelope& a, const port::PeerEnvelope& b);

template <class T>
bool same_value(const std::optional<T>& a, const std::optional<T>& b) {
  return a.has_value() == b.has_value() && (!a || same_value(*a, *b));
}

template <class T>
bool same_value(const std::vector<T>& a, const std::vector<T>& b) {
  return std::ranges::equal(a, b, [](const T& x, const T& y) { return same_value(x, y); });
}

bool same_value(const SharedBytes& a, const SharedBytes& b) { return equal(a.bytes(), b.bytes()); }

bool same_value(const engine::Payload& a, const engine::Payload& b) { return same_value(a.bytes, b.bytes); }

template <class... T>
bool same_value(const std::variant<T...>& a, const std::variant<T...>& b) {
  const auto is_same = [&]<class One>(const One& one) { return same_value(one, std::get<One>(b)); };
  return a.index() == b.index() && std::visit(is_same, a);
}

bool same_value(const port::PeerMessage& a, const port::PeerMessage& b) {
  return a.term == b.term && same_value(a.body, b.body);
}

bool same_value(const port::PeerEnvelope& a, const port::PeerEnvelope& b) {
  return a.shard == b.shard && a.sender == b.sender && a.receiver == b.receiver && same_value(a.what, b.what);
}

template <class T>
bool same_value(const T& a, const T& b) {
  if constexpr (HasFields<const T>) {
    return std::apply(
        [&](const auto&... x) {
          return std::apply([&](const auto&... y) { return (same_value(x, y) && ...); }, fields(b));
        },
        fields(a));
  } else {
    return a == b;
  }
}

bool same_call(const port::Call& a, const port::Call& b) {
  const auto& [number, shard, timeout_ms, wait_ms, proofs, body, principal, expected_version, repeated,
               deadline, first_sent_at, in_order, is_first_try, avoided_parts, generation, may_relay] = a;
  if (generation != b.generation || may_relay != b.may_relay) return false;
  if (is_first_try != b.is_first_try || avoided_parts != b.avoided_parts) return false;
  if (deadline != b.deadline || first_sent_at != b.first_sent_at || in_order != b.in_order) return false;
  if (principal != b.principal || expected_version != b.expected_version || repeated != b.repeated)
    return false;
  if (number != b.number || shard != b.shard || timeout_ms != b.timeout_ms || wait_ms != b.wait_ms)
    return false;
  if (!std::ranges::equal(proofs, b.proofs, [](auto& x, auto& y) { return same_value(x, y); })) return false;
  const auto* command = std::get_if<engine::Command>(&body);
  const auto* other = std::get_if<engine::Command>(&b.body);
  if ((command == nullptr) != (other == nullptr)) return false;
  if (command != nullptr) return same(*command, *other);
  return same_value(std::get<port::Ask>(body), std::get<port::Ask>(b.body));
}

/// Entries have golden files of their own: a few commands will do.
std::string name_of(const engine::CommandBody& body) {
  if (std::holds_alternative<engine::Send>(body)) return "call_send";
  if (std::holds_alternative<engine::Receive>(body)) return "call_receive";
  if (std::holds_alternative<engine::Settle>(body)) return "call_settle";
  return "";
}

}  // namespace

const port::ProtocolCodec& protocol_codec() {
  static const auto instance = wire::make_protocol_codec();
  return *instance;
}

struct ProtocolSamples::Kept {
  explicit Kept(std::uint64_t seed)
      : filler(seed), entry(seed == 0 ? every_command(codec()) : random_entry(codec(), seed)) {}

  port::Call call() {
    port::Call call;
    filler.fill(call.number);
    filler.fill(call.shard);
    filler.fill(call.timeout_ms);
    filler.fill(call.wait_ms);
    filler.fill(proofs.emplace_back());
    call.proofs = proofs.back();
    return call;
  }

  Filler filler;
  Sample entry;
  std::deque<std::vector<port::LeaseProof>> proofs;
};

/// One of each kind, with what only peers say.
void ProtocolSamples::add_peers() {
  auto& filler = kept_->filler;
  port::Login login{port::LoginMethod::peer, "", "", PeerId(filler.number() | 1U)};
  filler.fill(login.proof);
  all_.push_back({"peer_login", std::move(login)});
  port::Welcome welcome;
  filler.fill(welcome);
  filler.fill(welcome.proof);
  filler.fill(welcome.peers);
  if (!welcome.peers.empty()) welcome.peers_as_of = LogIndex(9);
  all_.push_back({"peer_welcome", welcome});
  welcome.founders = {"tls://a.example:7400", "tls://b.example:7400"};
  welcome.cluster.emplace().bytes.back() = std::byte{1};
  welcome.has_quorum = true;
  all_.push_back({"", std::move(welcome)});
  auto call = kept_->call();
  port::Ask ask;
  ask.question = port::Question::facts;
  ask.queue = QueueId(filler.number());
  call.body = ask;
  call.principal = PrincipalId(filler.number());
  all_.push_back({"forwarded", call});
  call.body = engine::Command{{}, engine::Receive{.queue = QueueId(filler.number())}};
  all_.push_back({"", std::move(call)});

  port::PeerEnvelopes said;
  const auto say = [&]<class What>(What what) {
    filler.fill(what);
    said.words.push_back({ShardId(static_cast<std::uint32_t>(filler.number())), std::move(what)});
  };
  const auto tell = [&]<class Body>(Body body) {
    filler.fill(body);
    const ShardId shard(static_cast<std::uint32_t>(filler.number()));
    said.words.push_back({shard, port::PeerMessage{{}, Term(filler.number()), std::move(body)}});
  };
  tell(port::AppendEntries());
  tell(port::AppendResult());
  tell(port::RequestVote());
  tell(port::VoteResult());
  tell(port::TimeoutNow());
  say(port::SnapshotOffer());
  say(port::SnapshotRequest());
  say(port::SnapshotChunk());
  all_.push_back({"words", std::move(said)});
  port::BootstrapStatus founding;
  filler.fill(founding);
  all_.push_back({"founding", std::move(founding)});
  port::StatusReport own;
  filler.fill(own);
  port::PeerEnvelopes standing;
  standing.words.push_back({data_shard, own});
  all_.push_back({"standing", std::move(standing)});
  all_.push_back({"leader_pong", port::Pong{7, {8}, port::Server{PeerId(9), "tls://b:1"}}});
  all_.push_back({"no_leader_pong", port::Pong{.number = 7, .now = {8}, .has_no_leader = true}});
  all_.push_back({"keep_alive_ping", port::Ping{.number = 7, .keep_alive_ms = 45'000}});
  all_.push_back({"keep_alive_pong", port::Pong{.number = 7, .now = {8}, .keep_alive_ms = 45'000}});
  all_.push_back({"", port::Pong{.number = 7, .now = {8}, .has_rival = true}});
  port::Call guarded;
  guarded.number = 7;
  guarded.body = engine::Command{{}, engine::UpdateQueue{"orders", QueueId(8), {}}};
  guarded.expected_version = 9;
  guarded.repeated = true;
  guarded.in_order = true;
  guarded.deadline = {10};
  guarded.first_sent_at = {11};
  all_.push_back({"guarded_call", std::move(guarded)});
}

ProtocolSamples::ProtocolSamples(std::uint64_t seed) : kept_(std::make_unique<Kept>(seed)) {
  auto& filler = kept_->filler;
  const auto add = [&]<class T>(const char* name, T message) {
    filler.fill(message);
    all_.push_back({name, std::move(message)});
  };
  add("hello", port::Hello{});
  add("greeting", port::Greeting{});
  add("login", port::Login{});
  add("welcome", port::Welcome{});
  add("refusal", port::Refusal{{errc::auth_failed, ""}});
  if (auto& refusal = std::get<port::Refusal>(all_.back().message); refusal.error.code == errc::ok) {
    refusal.error.code = errc::auth_failed;
  }
  add("ping", port::Ping{});
  add("pong", port::Pong{});
  add("cancel_call", port::CancelCall{});
  for (std::size_t i = 0; i < kept_->entry.commands.size(); ++i) {
    auto call = kept_->call();
    call.body = kept_->entry.commands[i];
    std::string name = name_of(kept_->entry.commands[i].body);
    const bool known = std::ranges::any_of(all_, [&](const auto& sample) { return sample.name == name; });
    all_.push_back({known ? "" : std::move(name), std::move(call)});
  }
  for (unsigned i = 0; i <= static_cast<unsigned>(port::Question::list_users); ++i) {
    auto call = kept_->call();
    port::Ask ask;
    filler.fill(ask);
    ask.stale_ok = ask.stale_ok && seed != 0;  // golden frames are older
    ask.question = static_cast<port::Question>(i);
    if (ask.question != port::Question::page) ask.page = {};
    call.body = ask;
    all_.push_back({ask.question == port::Question::page ? "ask" : "", std::move(call)});
  }
  port::Answer answer;
  filler.fill(answer);
  answer.proofs.resize(answer.reply.grants.size());
  if (!answer.explanation) answer.explained = {};
  all_.push_back({"answer", std::move(answer)});
  add_peers();
}

ProtocolSamples::~ProtocolSamples() = default;

bool same(const port::ProtocolMessage& a, const port::ProtocolMessage& b) {
  if (a.index() != b.index()) return false;
  return std::visit(
      [&]<class T>(const T& message) {
        const T& other = std::get<T>(b);
        if constexpr (std::is_same_v<T, port::Call>) {
          return same_call(message, other);
        } else if constexpr (std::is_same_v<T, port::Login>) {
          return same_value(message, other) && message.peer == other.peer;
        } else if constexpr (std::is_same_v<T, port::Welcome>) {
          return same_value(message, other) && message.proof == other.proof && message.peers == other.peers &&
                 message.peers_as_of == other.peers_as_of && message.founders == other.founders &&
                 message.cluster == other.cluster && message.has_quorum == other.has_quorum;
        } else if constexpr (std::is_same_v<T, port::Pong>) {
          return same_value(message, other) && message.leader == other.leader &&
                 message.has_no_leader == other.has_no_leader &&
                 message.keep_alive_ms == other.keep_alive_ms && message.has_rival == other.has_rival;
        } else if constexpr (std::is_same_v<T, port::Ping>) {
          return same_value(message, other) && message.keep_alive_ms == other.keep_alive_ms;
        } else {
          return same_value(message, other);
        }
      },
      a);
}

}  // namespace peerq::test
