#pragma once
// What the facade asks of the core, and where the answer is put. A request is shared by the caller and the
// core; the core alone touches it between `submit` and the moment `done` becomes `ended`.

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/batch_parts.hpp"
#include "node/catalog_guard.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/engine/command.hpp"
#include "peerq/engine/query.hpp"
#include "peerq/engine/reply.hpp"
#include "peerq/port/digest.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/replicator.hpp"
#include "peerq/port/store.hpp"

namespace peerq::node {

enum class Kind : std::uint8_t {
  send,
  receive,
  settle,
  kick,
  purge,
  cancel_messages,
  change_group,
  transact,
  session,
  create_queue,
  update_queue,
  pause_queue,
  delete_queue,
  find_queue,
  list_queues,
  put_user,
  remove_user,
  grant_rights,
  revoke_rights,
  change_members,
  list_users,
  facts,
  page,
  get,
  explain,
  groups,
  redrive_status,
  schedules,
  start_redrive,
  stop_redrive,
  put_schedule,
  remove_schedule,
  outcome,          ///< waits for what becomes of a message
  move,             ///< internal: a message for another shard
  moves_read,       ///< internal: the payloads of such messages are in memory
  moved,            ///< internal: the other shard's answer
  set_window,       ///< internal: turns of a delivery window
  extend_schedule,  ///< internal: more runs
  configure,        ///< internal: the catalog's word for a queue's shard
  configured,       ///< internal: the shard's answer for the catalog
  epoch,            ///< internal: numbers and receipts of a shard start anew
  cancel,           ///< gives up another request
  call_at,          ///< runs a function at a time
  leader,           ///< internal: who serves now, for `Elsewhere`
  usage,            ///< what the store takes on disk
  cluster,          ///< what is known here of the peers
  copier,           ///< for a backup
  words,            ///< of another peer
  records,          ///< of the log, for another peer
  state_read,       ///< a part of a state for another peer (`transfer.hpp`)
  state_stored,     ///< a part of another peer's state (`transfer.hpp`)
  damage,           ///< somebody outside of the core read what is damaged
};

/// Asked of the node; all else that a client may ask is asked of a shard of queues.
constexpr bool is_for_node(Kind kind) noexcept {
  return (kind >= Kind::create_queue && kind <= Kind::list_users) || kind == Kind::usage ||
         kind == Kind::cluster;
}

/// Without an entry; it waits for one only when the state may be old (`Core::is_sure`).
constexpr bool is_answered_by_state(Kind kind) noexcept {
  return kind == Kind::find_queue || kind == Kind::list_queues ||
         (kind >= Kind::facts && kind <= Kind::schedules);
}

/// Rough size of a small command inside an entry.
inline constexpr std::size_t command_bytes = 96;

/// Where a request stands; touched by the core alone.
enum class Stage : std::uint8_t {
  fresh,
  pending,
  waiting,
  proposed,
  fetching,
  finished,
  elsewhere,  ///< another peer's (`Elsewhere`), until it comes here again
  held,       ///< until it overtakes nobody (`OrderGate`)
};

/// Told of a send that waits for room: who hands over others' requests goes on with the next ones, which may
/// make that room.
class WaitObserver {
 public:
  virtual ~WaitObserver() = default;
  /// Once at most for each request, on any thread, as `Request::on_done`: perhaps only after that.
  /// `is_elsewhere`: another peer has it in line, behind and before others of its caller, and keeps it there
  /// when that one goes.
  virtual void waits(std::uint64_t call_number, bool is_elsewhere) = 0;
};

struct PassingWay;

struct Request {
  explicit Request(Kind k) noexcept : kind(k) {}
  virtual ~Request() = default;
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  const Kind kind;
  Stage stage = Stage::fresh;
  /// The caller cancelled it while its entry was under way: what it is granted goes back (S23). Or while it
  /// was on its way: whoever gets it ends it.
  std::atomic<bool> cancelled{false};
  /// But not then: the caller has gone and may ask again, which gives the same messages (S21).
  bool keeps_leases = false;
  /// Another peer sent it here: it is not sent on.
  bool is_forwarded = false;
  /// Passed on to the peer on which its queue lives, not to who leads.
  PeerId home;
  /// Until when this peer may still have to hear of its session (`Core::Homes`).
  SteadyTime heard_by;
  /// Of a send that it sent here (`OrderGate`).
  std::shared_ptr<PassingWay> way;
  /// Of what a state answers: this peer's will do, however old that is, and nobody else is asked (S28).
  bool stale_ok = false;
  /// It came back from another peer, which may have made it.
  bool may_have_happened = false;
  /// `on_done` is short and never blocks: it may run on whatever thread finished the request.
  bool inline_done = false;
  /// Its session has its outcome: nothing but that is asked for.
  bool answered = false;
  /// The client library numbered it, so its session numbers rise in call order (`SendFence`).
  bool in_order = false;
  CatalogGuard guard;
  QueueId queue;
  ShardId shard;
  /// What it will take in an entry, roughly, and its place among those that wait for one.
  std::size_t pending_bytes = 0;
  std::uint64_t pending_place = 0;
  /// Of a send: its place among all that came to this peer, kept wherever it goes. 0 = it has yet to come.
  std::uint64_t arrival = 0;
  /// Its caller does nothing else meanwhile.
  bool holds_caller = false;
  SteadyTime deadline = SteadyTime::never();
  engine::Origin origin;
  /// Of a client's request at the server: what its views point into.
  SharedBytes source;
  /// At the server: the call that it was. At the client, or where a peer passes it on: the call that it
  /// became.
  std::uint64_t call_number = 0;
  std::uint64_t sent_number = 0;
  std::shared_ptr<WaitObserver> wait_observer;

  /// The outcome; `reply` is valid when `error.code` is ok.
  Error error;
  engine::Reply reply;
  /// Local time of the stamps of the entry that carried it: leases granted count from here (S65).
  SteadyTime stamped_at;
  LeaseTime stamped_lease;

  /// See the constants below; callers wait on it.
  std::atomic<std::uint32_t> done{open};
  static constexpr std::uint32_t open = 0;
  static constexpr std::uint32_t awaited = 1;
  static constexpr std::uint32_t ended = 2;
  /// Runs once when the outcome is there.
  UniqueFunction<void(Request&)> on_done;

  /// Mailbox link; keeps the request alive while it is in the mailbox.
  Request* next = nullptr;
  std::shared_ptr<Request> self;

  bool finished() const noexcept { return done.load(std::memory_order_acquire) == ended; }

  /// As it was when it came: for another core, after this one made nothing of it.
  virtual void renew() {
    stage = Stage::fresh;
    answered = guard.skipped = false;
    reply = {};
  }
};

/// Messages on their way into one queue, and what their items point into. May be moved, not copied.
struct Outgoing {
  std::vector<engine::SendItem> items;
  /// What the items' payloads point into.
  std::vector<SharedBytes> payloads;
  /// What the items' group and deduplication ids point into.
  std::list<std::string> names;
  std::size_t payload_bytes = 0;
  /// Of the bodies, one for each item or none at all: deduplication ids, should the queue make them of
  /// bodies.
  std::vector<port::Digest::Value> digests;
  /// Set by the gate: the queue does.
  bool content_based = false;

  Outgoing() = default;
  Outgoing(Outgoing&&) = default;
  Outgoing& operator=(Outgoing&&) = default;
};

struct SendRequest final : Request, Outgoing {
  SendRequest() noexcept : Request(Kind::send) {}
  bool atomic = false;

  // In a queue that lets its senders wait for room (blocked.cpp):
  /// Place in line, whether it waits or not.
  std::uint64_t place = 0;
  /// Counted in its line while it is under way.
  std::uint64_t ahead_messages = 0;
  std::uint64_t ahead_bytes = 0;
  /// What of it needs room: no duplicate does (S17). One that does not fit is counted once more when nobody
  /// is ahead of it.
  struct Needs {
    std::uint64_t messages = 0;
    std::uint64_t bytes = 0;
    std::uint64_t bytes_of_first = 0;
  };
  Needs needs;
  bool counted_alone = false;
  BatchParts<engine::SendItem> parts;

  void renew() override {
    Request::renew();
    ahead_messages = ahead_bytes = 0;
    counted_alone = false;
  }
};

struct TransactRequest final : Request {
  struct Part {
    QueueId queue;
    /// For texts.
    std::string name;
    std::vector<engine::SettleItem> erases;
    std::vector<std::uint32_t> epochs;
    std::vector<std::uint64_t> seals;
    /// What the results of erases point into.
    std::vector<SharedBytes> results;
    Outgoing sends;
    /// Of each send: its place among the caller's.
    std::vector<std::size_t> places;
  };

  TransactRequest() noexcept : Request(Kind::transact) {}
  std::vector<Part> parts;
  /// Of the parts, made at the gate: the command points to them.
  std::vector<engine::Transact::Part> views;

  void renew() override {
    Request::renew();
    views.clear();
  }
};

/// What receivers that wait may get: of a FIFO queue a group goes to one of them (S43).
struct Supply {
  std::uint64_t messages = 0;
  std::uint64_t groups = 0;
};

struct ReceiveRequest final : Request {
  ReceiveRequest() noexcept : Request(Kind::receive) {}
  std::uint32_t max_messages = 1;
  std::uint64_t max_bytes = limits::receive_bytes_default;
  std::int64_t visibility_ms = 0;
  bool erase = false;
  bool bind_to_session = false;
  std::string attempt_id;
  /// Until when to wait for a first message; never later than `deadline`.
  SteadyTime wait_until;
  /// Place in the line of its queue's waiters; kept when it rode in vain.
  std::uint64_t ticket = 0;
  /// Counted in the promises of that queue while it rides.
  Supply promised;
  QueueId promised_on;
  /// Epoch of the receipts of what it was granted; of several queues: of each grant.
  std::uint32_t epoch = 0;
  std::vector<std::uint32_t> epochs;
  /// At a client: the server's seal of each grant.
  std::vector<std::uint64_t> seals;
  /// From several queues of the shard; empty: from `queue`.
  std::vector<engine::WeightedQueue> several;

  /// Calls `visit` with each queue that it receives from.
  template <class Visit>
  void visit_queues(Visit visit) const {
    if (several.empty()) return visit(queue);
    for (const auto& one : several) visit(one.queue);
  }
  void renew() override {
    Request::renew();
    ticket = 0;
    promised = {};
    epochs.clear();
  }
  std::uint32_t epoch_of(std::size_t grant) const { return epochs.empty() ? epoch : epochs[grant]; }
  std::uint64_t seal_of(std::size_t grant) const { return seals.empty() ? 0 : seals[grant]; }
};

/// Whether its caller may ask for the same messages again, and perhaps has: by the number of a session (S18),
/// or an attempt id (S21). What it was granted stays leased then, or others would get what it works on.
inline bool is_repeatable(const Request& request) {
  if (request.kind != Kind::receive) return false;
  return request.origin.session.value != 0 || !static_cast<const ReceiveRequest&>(request).attempt_id.empty();
}

struct SettleRequest final : Request {
  SettleRequest() noexcept : Request(Kind::settle) {}
  engine::Verb verb = engine::Verb::erase;
  std::vector<engine::SettleItem> items;
  /// What the items' results point into.
  std::vector<SharedBytes> results;
  std::vector<std::uint32_t> epochs;
  /// Shown to a server, or to the peer that it is passed on to; 0 of who asks in this process.
  std::vector<std::uint64_t> seals;
  /// What the items' reasons point into.
  std::string reason;
  BatchParts<engine::SettleItem> parts;
};

struct KickRequest final : Request {
  KickRequest() noexcept : Request(Kind::kick) {}
  std::vector<MessageId> ids;
  std::uint32_t max_messages = 0;
};

struct CancelMessagesRequest final : Request {
  CancelMessagesRequest() noexcept : Request(Kind::cancel_messages) {}
  std::vector<MessageId> ids;
};

struct ChangeGroupRequest final : Request {
  ChangeGroupRequest() noexcept : Request(Kind::change_group) {}
  engine::GroupVerb verb = engine::GroupVerb::pause;
  std::string group_id;
};

/// start_redrive, stop_redrive
struct RedriveRequest final : Request {
  using Request::Request;
  engine::StartRedrive command;
  /// The command's.
  std::string source;
};

struct OutcomeRequest final : Request {
  OutcomeRequest() noexcept : Request(Kind::outcome) {}
  MessageId id;
  /// Place among those who wait.
  std::uint64_t place = 0;
  engine::OutcomeRow outcome;
  /// The outcome is known: there is none.
  Error failure;
};

struct MoveRequest final : Request {
  MoveRequest() noexcept : Request(Kind::move) {}
  engine::MovingMessage message;
  ShardId source;
  /// The message's note, encoded.
  std::string note;
};

struct ReadMovesRequest final : Request {
  ReadMovesRequest() noexcept : Request(Kind::moves_read) {}
  std::vector<std::shared_ptr<MoveRequest>> batch;
  Error failure;
};

struct MovedRequest final : Request {
  MovedRequest() noexcept : Request(Kind::moved) {}
  engine::MovingRow::Key key;
  errc refused = errc::ok;
};

struct CatalogRequest;

/// set_window, extend_schedule
struct CalendarRequest final : Request {
  using Request::Request;
  /// set_window: whom to answer when the windows of all of its queues are set.
  std::shared_ptr<CatalogRequest> parent;
  std::string name;
  std::uint64_t version = 0;
  bool open = false;
  std::vector<std::int64_t> times_ms;
  /// extend_schedule: so many between the last known run and the first of these were passed over.
  std::uint64_t missed = 0;
  std::int64_t after_ms = 0;
};

/// put_schedule, remove_schedule
struct ScheduleRequest final : Request, Outgoing {
  using Request::Request;
  std::string name;
  std::string specification;
  std::string zone;
  MissedRuns missed = MissedRuns::one;
  /// Set by the gate: the shard's time, and the first runs from there.
  WallTime anchor;
  std::vector<std::int64_t> runs_ms;
  /// So many schedules the other shards have.
  std::uint32_t elsewhere = 0;

  void renew() override {
    Request::renew();
    runs_ms.clear();
    elsewhere = 0;
  }
};

struct PurgeRequest final : Request {
  PurgeRequest() noexcept : Request(Kind::purge) {}
};

struct SessionRequest final : Request {
  enum class Verb : std::uint8_t { open, keep, close };
  SessionRequest() noexcept : Request(Kind::session) {}
  Verb verb = Verb::open;
  SessionId session;
  /// open: see engine::OpenSession
  std::int64_t idle_ms = limits::session_idle_default.count();
};

struct UsageRequest final : Request {
  UsageRequest() noexcept : Request(Kind::usage) {}
  port::StoreUsage usage;
};

/// What this peer knows of all.
struct ClusterRequest final : Request {
  ClusterRequest() noexcept : Request(Kind::cluster) {}
  port::ClusterView view;
};

struct MembersRequest final : Request {
  MembersRequest() noexcept : Request(Kind::change_members) {}
  engine::MemberVerb verb = engine::MemberVerb::add;
  /// See `engine::ChangeMembers`.
  PeerId peer;
  std::string address;
  bool votes = true;
  /// Set by the gate: the members by the log, and views of them.
  std::vector<port::Server> there;
  std::vector<engine::PresentMember> present;

  void renew() override {
    Request::renew();
    present.clear();
    there.clear();
  }
};

/// Ends when everything that was acknowledged before it is durable, of interval queues too: the entry that it
/// becomes is written behind all that.
struct CopierRequest final : Request {
  CopierRequest() noexcept : Request(Kind::copier) { shard = data_shard; }
  std::shared_ptr<port::StoreCopier> copier;
};

/// create, update, pause, delete, find, list
struct CatalogRequest final : Request {
  using Request::Request;
  std::string name;
  QueueOptions options;
  bool flag = false;  ///< pause: paused; delete: force
  /// list
  std::string prefix;
  std::string after;
  std::size_t max = 0;
  std::vector<engine::QueueConfig> configs;
  /// Shards that have yet to confirm.
  std::size_t unconfirmed = 0;
};

/// put_user, remove_user, grant_rights, revoke_rights, list_users
struct UserRequest final : Request {
  using Request::Request;
  std::string name;
  /// put_user: see `engine::PutUser`
  bool create = false;
  std::optional<bool> administrator;
  std::optional<std::string> password;
  std::optional<std::vector<PublicKey>> keys;
  /// grant_rights, revoke_rights
  std::string pattern;
  Rights rights;
  /// list_users: up to `max` behind `after`, by name
  std::string after;
  std::size_t max = 0;
  std::vector<engine::UserSummary> users;
};

/// A session's own queue for replies (S77).
std::string reply_queue_name(SessionId session);
bool is_reply_queue(std::string_view name) noexcept;
/// None when it is no such name.
std::optional<SessionId> session_of_reply_queue(std::string_view name) noexcept;

struct QueryRequest final : Request {
  using Request::Request;
  engine::PageRequest page_request;
  MessageId id;
  engine::QueueFacts facts;
  engine::MessagePage page;
  engine::Explanation explanation;
  /// explain: of the receipts now given; at a client also the seal of the lease that is named
  std::uint32_t epoch = 0;
  std::uint64_t seal = 0;
  /// groups
  std::string after;
  std::size_t max_groups = 0;
  std::optional<GroupState> group_state;
  engine::GroupPage groups;
  std::optional<engine::RedriveRow> redrive;
  std::vector<engine::ScheduleInfo> schedules;
};

/// configure, configured
struct ConfigureRequest final : Request {
  using Request::Request;
  engine::Configure configure;
  /// Whom to answer when all of its queues are configured.
  std::shared_ptr<CatalogRequest> parent;
};

struct EpochRequest final : Request {
  EpochRequest() noexcept : Request(Kind::epoch) {}
  /// False: only a mark in the log that the shard was opened.
  bool starts_anew = true;
  std::uint64_t number_floor = 0;
};

struct DamageRequest final : Request {
  DamageRequest() noexcept : Request(Kind::damage) {}
  Error damage;
};

/// What another peer said.
struct WordsRequest final : Request {
  WordsRequest() noexcept : Request(Kind::words) {}
  PeerId from;
  std::vector<port::PeerWord> words;
};

struct RecordsRequest final : Request {
  RecordsRequest() noexcept : Request(Kind::records) {}
  port::RecordsWanted wanted;
  std::vector<port::LogRecord> records;
  /// What else was wanted is in the log, but cannot be read.
  Error damage;
};

struct CancelRequest final : Request {
  CancelRequest() noexcept : Request(Kind::cancel) {}
  std::shared_ptr<Request> target;
  /// See `Request::keeps_leases`.
  bool may_ask_again = false;
  /// It was looked for elsewhere already.
  bool was_elsewhere = false;
};

/// Goes out behind what was turned away before, and comes back behind what comes back.
struct LeaderRequest final : Request {
  LeaderRequest() noexcept : Request(Kind::leader) {}
  /// Who is to be asked; 0 = nobody knows.
  PeerId peer;
  /// This peer takes sends itself.
  bool is_here = false;
};

struct CallAtRequest final : Request {
  CallAtRequest() noexcept : Request(Kind::call_at) {}
  SteadyTime at;
};

}  // namespace peerq::node
