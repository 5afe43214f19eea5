#include "remote/peer/bootstrap.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "call/stoppable_wait.hpp"
#include "remote/dial_handler.hpp"
#include "remote/frame_limits.hpp"
#include "remote/peer/joining.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "remote/progress_monitor.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// On a fast network, a query is given up after this time without progress.
constexpr auto query_timeout = std::chrono::seconds(2);
/// The peers are queried in rounds, until the cluster is known. Every fourth round uses this longer timeout,
/// so that a query can succeed even on a slow network. Such a query also measures the round-trip time, and
/// later rounds extend their timeouts to match.
constexpr auto long_query_timeout = std::chrono::seconds(4);
/// This timeout applies after a peer has accepted a connection but not answered in time. That peer may be
/// short of processor time, and aborting its handshakes would only add to its work.
constexpr auto busy_query_timeout = std::chrono::seconds(10);
/// The pause between two rounds of queries is a tenth of the time waited so far, within these bounds. The
/// pause grows because each round costs a handshake with every peer that is up, and the wait for the last
/// peer may take days.
constexpr std::chrono::nanoseconds round_pause_min = std::chrono::milliseconds(100);
constexpr std::chrono::nanoseconds round_pause_max = std::chrono::seconds(1);
/// How long a peer waits, before it creates a cluster, to see whether members of an existing cluster dial it.
/// If such members are running, they dial at least twice in this time (`redial_max` in peer_link.cpp, and
/// `founder_call_interval` in founder_calls.cpp).
constexpr auto former_peer_pause = std::chrono::seconds(2);
/// If the queries to another peer time out, that peer may be running but overloaded, or its machine may be
/// switched off. After this time without progress, this peer assumes that the other has not started yet. A
/// supervisor is then told that it may start the next one (`Awaited::initial_members`).
constexpr auto stalled_peer_patience = std::chrono::seconds(20);

enum class QueryExtent : std::uint8_t {
  status,
  login_only,  ///< The query ends after the login. If the login is accepted, the result is an empty status.
  /// The query asks for admission. All logins come first, so that only one cluster is asked (R45).
  admission,
};

/// What the rounds so far have shown about the path to one peer.
struct QueryPath {
  std::chrono::nanoseconds round_trip{0};
  /// The time at which the peer last sent something, or at which the first round began.
  SteadyTime progress_at;
  /// The DNS record (such as an IP address) to dial. It is set only for a *service address*, which is a name
  /// for the whole cluster at which any member may answer. It is empty for an ordinary address, and for a
  /// service address without records.
  std::string record = {};
  /// Whether the peer has refused the hello or the login of the latest round.
  bool has_refused_login = false;
};

/// Resolves several addresses at once.
class RecordLookup final : public std::enable_shared_from_this<RecordLookup> {
 public:
  RecordLookup(const std::shared_ptr<port::Executor>& executor, std::size_t count)
      : executor_(executor), records_(count), unanswered_(count) {}

  /// Returns a list of DNS records for each of `peers`. A peer's list is empty if its address was not
  /// resolved in time. Blocks.
  std::vector<std::vector<std::string>> run(const BootstrapConfig& config,
                                            const std::vector<port::Server>& peers, SteadyTime deadline) {
    for (std::size_t i = 0; i < peers.size(); ++i) {
      auto done = [weak = weak_from_this(), i](std::vector<std::string> records) {
        if (const auto self = weak.lock()) self->finish(i, std::move(records));
      };
      transport_for(config.transports, peers[i].address)
          ->look_up_records(peers[i].address, weak_from_this(), std::move(done));
    }
    node::await_flag(*config.executor, *config.clock, is_complete_, deadline, config.stop);
    const std::lock_guard lock(mutex_);
    return records_;
  }

 private:
  void finish(std::size_t index, std::vector<std::string> records) {
    const std::lock_guard lock(mutex_);
    records_[index] = std::move(records);
    if (--unanswered_ != 0) return;
    if (const auto executor = executor_.lock()) node::raise_flag(*executor, is_complete_);
  }

  /// The pointer is weak because a transport's thread may be the last owner of this object, and must not
  /// destroy the executor.
  const std::weak_ptr<port::Executor> executor_;
  /// Guards `records_` and `unanswered_`.
  std::mutex mutex_;
  std::vector<std::vector<std::string>> records_;
  std::size_t unanswered_;
  std::atomic<std::uint32_t> is_complete_{0};
};

/// Queries all listed peers at once, each on a connection of its own. The `link` argument of each method is
/// the peer's index in the list.
class QueryRound final : public DialListener, public std::enable_shared_from_this<QueryRound> {
 public:
  /// The round drops the transports from its copy of `config`. Otherwise a transport's thread, which may be
  /// the last owner of this object, could destroy its own transport.
  QueryRound(BootstrapConfig config, std::vector<QueryPath> paths, QueryExtent extent, Milliseconds timeout)
      : config_(std::move(config)),
        extent_(extent),
        timeout_(timeout),
        queries_(paths.size()),
        paths_(std::move(paths)) {
    config_.transports.clear();
    config_.on_waiting = nullptr;
    for (QueryPath& path : paths_) path.has_refused_login = false;
  }

  /// Blocks until all peers have answered or the time is up. Returns a result for each of `peers`. This peer
  /// does not query itself, so its own result is an error.
  std::vector<Result<port::BootstrapStatus>> run(
      const std::vector<port::Server>& peers, const std::vector<std::shared_ptr<port::Transport>>& transports,
      SteadyTime deadline) {
    std::unique_lock lock(mutex_);
    for (std::size_t i = 0; i < peers.size(); ++i) {
      if (peers[i].id == config_.self->rules().self) continue;
      queries_[i].address = peers[i].address;
      ++unanswered_;
      queries_[i].connection = dial(i, peers[i], *transport_for(transports, peers[i].address));
    }
    if (unanswered_ == 0) is_complete_ = 1;
    lock.unlock();
    await_answers(deadline);
    if (extent_ == QueryExtent::admission && !config_.stop.stop_requested()) {
      for (const std::size_t link : choose_admitters()) send_query(link);
      await_answers(deadline);
    }
    for (const Query& query : queries_) {
      if (query.connection != nullptr) query.connection->cancel();
    }
    std::vector<Result<port::BootstrapStatus>> results;
    lock.lock();
    for (const Query& query : queries_) results.push_back(query.result.value_or(no_response()));
    return results;
  }

  /// If two clusters with a quorum have answered, returns the index of a member of each. No peer was then
  /// asked for admission. Call it after `run`.
  const std::optional<std::pair<std::size_t, std::size_t>>& conflict() const noexcept { return conflict_; }

  std::vector<QueryPath> paths() {
    const std::lock_guard lock(mutex_);
    return paths_;
  }

 private:
  struct Query {
    std::string address;
    std::shared_ptr<port::Connection> connection;
    /// Only the connection's callbacks use this flag, so it needs no lock.
    bool is_logged_in = false;
    /// The answer or the first error.
    std::optional<Result<port::BootstrapStatus>> result;
    /// Whether the login was accepted, and the query waits for `choose_admitters`. It then does not count as
    /// unanswered.
    bool is_held = false;
    /// What the welcome said.
    std::optional<ClusterId> cluster;
    bool has_quorum = false;
  };

  static Error no_response() { return {errc::timeout, "no response"}; }

  void await_answers(SteadyTime deadline) {
    const SteadyTime began = config_.clock->steady();
    // Even if the caller's deadline is earlier, the round gets at least `query_timeout`.
    const SteadyTime latest = std::clamp(deadline, began + query_timeout, began + os::patience_max);
    for (SteadyTime until = began + query_timeout; config_.clock->steady() < until;
         until = std::min(gives_up_at(began), latest)) {
      node::await_flag(*config_.executor, *config_.clock, is_complete_, until, config_.stop);
      if (is_complete_ != 0 || config_.stop.stop_requested()) break;
    }
  }

  /// Returns the peers to ask for admission, and ends the other queries. If no cluster has a quorum, all
  /// peers that accepted the login are asked, because their refusals say what is missing.
  std::vector<std::size_t> choose_admitters() {
    const std::lock_guard lock(mutex_);
    std::optional<ClusterId> cluster = config_.cluster;
    std::size_t first = 0;
    for (std::size_t i = 0; i < queries_.size() && !config_.cluster && !conflict_; ++i) {
      if (!queries_[i].has_quorum || queries_[i].cluster == cluster) continue;
      if (cluster) conflict_ = {first, i};
      cluster = queries_[i].cluster;
      first = i;
    }
    std::vector<std::size_t> chosen;
    for (std::size_t i = 0; i < queries_.size(); ++i) {
      Query& query = queries_[i];
      if (query.result) continue;
      if (!std::exchange(query.is_held, false)) {
        query.result.emplace(no_response());
      } else if (conflict_ || (cluster && query.cluster != cluster)) {
        query.result.emplace(Error(errc::peer_rejected, "it belongs to another cluster"));
      } else {
        chosen.push_back(i);
      }
    }
    unanswered_ = chosen.size();
    is_complete_ = chosen.empty() ? 1 : 0;
    return chosen;
  }

  /// Returns the time at which the last of the unanswered queries times out.
  SteadyTime gives_up_at(SteadyTime began) {
    const std::lock_guard lock(mutex_);
    SteadyTime last = began;
    for (std::size_t i = 0; i < queries_.size(); ++i) {
      if (queries_[i].connection == nullptr || queries_[i].result || queries_[i].is_held) continue;
      QueryPath& path = paths_[i];
      path.round_trip = std::max(path.round_trip, round_trip_of(queries_[i].connection.get()));
      last = std::max(last, std::max(began, path.progress_at) + os::give_up_time(timeout_, path.round_trip));
    }
    return last;
  }
  void note_progress(std::uint64_t link) {
    const std::lock_guard lock(mutex_);
    paths_[link].progress_at = config_.clock->steady();
  }

  std::shared_ptr<port::Connection> dial(std::uint64_t link, const port::Server& peer,
                                         port::Transport& transport) {
    const auto& authenticator = config_.self->authenticator();
    DialHandler::Config handler{.link = link,
                                .hello = {.cluster = config_.self->rules().cluster},
                                .identification = config_.lists_services
                                                      ? make_service_identification(authenticator)
                                                      : make_peer_identification(authenticator, peer.id),
                                .clock = config_.clock,
                                .frame_bytes_max = bootstrap_bytes_max,
                                .accepts_peer_frames = true};
    const auto timeout = std::chrono::ceil<Milliseconds>(os::stall_time(timeout_, paths_[link].round_trip));
    const port::DialOptions options{.timeout = timeout,
                                    .handshake_timeout = 2 * timeout,
                                    .record = paths_[link].record,
                                    .accepts_any_host = config_.lists_services};
    return transport.dial(peer.address, options,
                          std::make_shared<DialHandler>(weak_from_this(), std::move(handler),
                                                        *config_.protocol, *config_.entropy));
  }
  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override {
    const std::lock_guard lock(mutex_);
    return queries_[link].connection;
  }
  Error on_greeting(std::uint64_t link, const port::Greeting&) override {
    note_progress(link);
    return {};
  }
  void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime) override {
    note_progress(link);
    if (extent_ == QueryExtent::login_only) return finish(link, port::BootstrapStatus{});
    if (std::exchange(queries_[link].is_logged_in, true)) return;
    if (extent_ == QueryExtent::status) return send_query(link);
    const std::lock_guard lock(mutex_);
    Query& query = queries_[link];
    if (query.result) return;
    query.is_held = true;
    query.cluster = welcome.cluster;
    query.has_quorum = welcome.has_quorum;
    count_answer();
  }
  void send_query(std::uint64_t link) {
    send_on(link, config_.protocol->encode(port::BootstrapStatus{.peer = config_.self->status().peer}));
  }
  Error on_message(std::uint64_t link, port::ProtocolMessage& message) override {
    // Ignore pings. A member sends them while it waits for a quorum to admit this peer.
    if (std::holds_alternative<port::Ping>(message)) return {};
    auto* const status = std::get_if<port::BootstrapStatus>(&message);
    if (status == nullptr) return {errc::frame_invalid, "received a frame of an unexpected type"};
    if (!queries_[link].is_logged_in)
      return {errc::frame_invalid, "received a response before the login was accepted"};
    const auto connection = connection_of(link);
    if (Error error =
            check_certified_id(connection->peer(), status->peer, config_.self->rules().certificates());
        error.code != errc::ok)
      return error;
    if (config_.lists_services) {
      Error error =
          check_certified_service(connection->peer(), queries_[link].address, status->peer, status->members);
      if (error != errc::ok) return error;
    }
    finish(link, std::move(*status));
    connection->close();
    return {};
  }
  void on_refusal(std::uint64_t link) override {
    const std::lock_guard lock(mutex_);
    paths_[link].has_refused_login = !queries_[link].is_logged_in;
  }
  void on_end(std::uint64_t link, const Error& why) override { finish(link, why); }

  void finish(std::uint64_t link, Result<port::BootstrapStatus> result) {
    const std::lock_guard lock(mutex_);
    if (queries_[link].result.has_value()) return;
    queries_[link].result.emplace(std::move(result));
    if (!queries_[link].is_held) count_answer();
  }
  /// The caller must hold `mutex_`.
  void count_answer() {
    if (--unanswered_ != 0) return;
    is_complete_.store(1, std::memory_order_release);
    config_.executor->wake(is_complete_);
  }

  BootstrapConfig config_;
  const QueryExtent extent_;
  const Milliseconds timeout_;
  /// Guards `unanswered_`, `paths_` and the queries' results. It also guards the queries' connections until
  /// all peers have been dialled.
  std::mutex mutex_;
  std::vector<Query> queries_;
  std::vector<QueryPath> paths_;
  std::size_t unanswered_ = 0;
  std::optional<std::pair<std::size_t, std::size_t>> conflict_;
  /// This flag becomes 1 when no query is unanswered, or when a stop is requested.
  std::atomic<std::uint32_t> is_complete_{0};
};

constexpr std::string_view rejected_at_bootstrap =
    "rejected this peer: it has a different list of peers or a different key, or belongs to another cluster";
constexpr std::string_view rejected_at_join =
    "rejected this peer: its address has not been added to the cluster, or the keys differ";
constexpr std::string_view rejected_at_auto_join =
    "rejected this peer: the keys differ, it has no `auto_join` or no quorum, or another peer runs at this "
    "address; its log has the reason";
constexpr std::string_view former_members_connect =
    "members of an existing cluster connect to this address, and this peer joins it once it has a quorum; if "
    "most of its voters are lost for good, run `peerq cluster recover` on a member; to give up its data, "
    "stop its members";

bool are_distinct(std::vector<port::Server> members) {
  std::ranges::sort(members, {}, &port::Server::id);
  return std::ranges::adjacent_find(members, {}, &port::Server::id) == members.end();
}

/// Runs one round of queries at a time, and interprets the results.
class ClusterDiscovery {
 public:
  ClusterDiscovery(const BootstrapConfig& config, SteadyTime deadline)
      : config_(config),
        deadline_(deadline),
        self_(config.self->status().peer),
        provisional_id_(config.self->rules().self),
        listed_(config.self->authenticator()->known().committed().servers),
        paths_(listed_.size(), {.progress_at = config.clock->steady()}) {}

  /// Runs one round of the bootstrap. Returns nothing if the cluster is not known yet; `missing` then says
  /// why.
  std::optional<Result<port::BootstrapStatus>> bootstrap_round() {
    missing_.clear();
    auto members = listed_;
    own(members).id = self_;
    const SteadyTime asked_at = config_.clock->steady();
    const auto results = query_all(*next_round(QueryExtent::status));
    if (auto existing = find_cluster(results)) return existing;
    if (has_heard_all_callers()) return Error(errc::peer_rejected, "members of a cluster call this peer");
    if (Error error = check_releases(results); error != errc::ok) return error;
    if (config_.self->rules().auto_join && is_refused_by_member(results))
      return Error(errc::peer_rejected, "a listed peer belongs to a cluster that this one can join");
    bool may_missing_peer_run = false;
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      if (listed_[i].id == provisional_id_) continue;
      if (results[i]) {
        members[i].id = results[i]->peer;
        continue;
      }
      const Error& why = results[i].error();
      note_missing(describe_failure(i, why, rejected_at_bootstrap));
      // With `auto_join`, a peer that has no cluster closes the connection instead of sending a refusal.
      if (why == errc::closed && config_.self->rules().auto_join)
        missing_ += ", which may have a different list of peers";
      const auto patience = os::give_up_time(stalled_peer_patience, paths_[i].round_trip);
      const bool is_long_silent = why == errc::timeout && asked_at >= paths_[i].progress_at + patience;
      if (why != errc::unreachable && !is_long_silent) may_missing_peer_run = true;
    }
    const bool may_be_first_start = !may_missing_peer_run && !config_.self->was_contacted();
    awaited_ = may_be_first_start && !missing_.empty() ? Awaited::initial_members : Awaited::formation;
    // Do not create a cluster while members of an existing cluster dial this address. The listed peers may
    // have formed that cluster earlier, and have all lost their directories since.
    if (is_creator() && config_.self->rules().auto_join && config_.self->was_contacted()) {
      missing_.append(missing_.empty() ? "nobody, but " : "; ").append(former_members_connect);
    }
    unanimous_since_ =
        missing_.empty() ? std::min(unanimous_since_, config_.clock->steady()) : SteadyTime::never();
    if (!missing_.empty()) return std::nullopt;
    if (!are_distinct(members))
      return Error(errc::invalid_argument,
                   "two initial members have the same peer id because one data directory is a "
                   "copy of the other; start one of them with an empty directory");
    missing_ = obstacle_to_creation(asked_at);
    if (missing_.empty()) return create_cluster(std::move(members));
    return std::nullopt;
  }
  /// Runs one round for a joining peer. Returns nothing if no member has admitted it yet. `listed_` does not
  /// contain the joining peer, and any peer in that list can admit it.
  std::optional<Result<port::BootstrapStatus>> join_round() {
    missing_.clear();
    awaited_ = Awaited::admission;
    if (config_.lists_services) resolve_services();
    const auto round = next_round(QueryExtent::admission);
    auto results = query_all(*round);
    if (const auto& conflict = round->conflict()) {
      return Error(errc::peer_rejected,
                   fmt::format("cannot join: {} and {} are in two clusters that have the same key, and each "
                               "has a quorum; let peers lead to only one of them, and give each cluster its "
                               "own credentials file or key",
                               name_of_listed(conflict->first), name_of_listed(conflict->second)));
    }
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      if (results[i] && results[i]->identity) return std::move(results[i]);
      const Error why = results[i] ? Error(errc::frame_invalid, "its response does not identify a cluster")
                                   : results[i].error();
      if (why == errc::in_use) awaited_ = Awaited::shard_majority;
      if (why == errc::no_quorum && awaited_ == Awaited::admission) awaited_ = Awaited::quorum;
      note_missing(describe_failure(
          i, why, config_.self->rules().auto_join ? rejected_at_auto_join : rejected_at_join));
    }
    if (Error error = check_releases(results); error != errc::ok) return error;
    return std::nullopt;
  }
  /// Runs one round for `reach_own_address`. Returns nothing if this peer's listener has not answered.
  std::optional<Result<port::BootstrapStatus>> own_address_round() {
    auto results = query_all(*next_round(QueryExtent::status));
    if (results.front()) return std::move(results.front());
    awaited_ = Awaited::own_address;
    missing_ = describe_failure(0, results.front().error(), "another server answers there");
    return std::nullopt;
  }
  const std::string& missing() const noexcept { return missing_; }
  Awaited awaited() const noexcept { return awaited_; }

 private:
  bool is_creator() const { return listed_.front().id == provisional_id_; }
  void note_missing(const std::string& text) { missing_.append(missing_.empty() ? "" : "; ").append(text); }

  /// The first caller may be about to leave its cluster, so the others get the time to call as well.
  bool has_heard_all_callers() {
    if (config_.self->callers().empty()) return false;
    const SteadyTime now = config_.clock->steady();
    first_called_at_ = std::min(first_called_at_, now);
    return now >= first_called_at_ + former_peer_pause / 2;
  }

  std::string name_of_listed(std::size_t index) const {
    const std::string& record = paths_[index].record;
    return fmt::format("{}{}{}", listed_[index].address, record.empty() ? "" : " at ", record);
  }

  std::string describe_failure(std::size_t index, const Error& error, std::string_view rejection) const {
    const bool is_rejection = error.code == errc::peer_rejected && paths_[index].has_refused_login;
    return fmt::format("{} ({})", name_of_listed(index),
                       is_rejection ? std::string(rejection) : error.text());
  }

  /// **Errors** version_mismatch: the release of a listed peer does not work with this one, which no further
  /// round can change.
  Error check_releases(const std::vector<Result<port::BootstrapStatus>>& results) const {
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (results[i].error() == errc::version_mismatch)
        return {errc::version_mismatch, listed_[i].address + ": " + results[i].error().detail};
    }
    return {};
  }

  /// Resolves the service addresses again, and lists each address once for each of its current records. A
  /// record that was listed before keeps its `QueryPath`.
  void resolve_services() {
    const auto services = config_.self->authenticator()->known().committed().servers;
    const auto lookup = std::make_shared<RecordLookup>(config_.executor, services.size());
    // As in `next_round`, every fourth round uses a longer timeout, to allow for a slow answer.
    const auto timeout = rounds_ % 4 == 3 ? busy_query_timeout : query_timeout;
    const SteadyTime began = config_.clock->steady();
    auto records =
        lookup->run(config_, services, std::clamp(deadline_, began + query_timeout, began + timeout));
    const auto former = std::exchange(listed_, {});
    const auto former_paths = std::exchange(paths_, {});
    for (std::size_t i = 0; i < services.size(); ++i) {
      if (records[i].empty()) records[i].emplace_back();
      for (const std::string& record : records[i]) {
        listed_.push_back(services[i]);
        paths_.push_back({.progress_at = config_.clock->steady(), .record = record});
        for (std::size_t k = 0; k < former.size(); ++k) {
          if (former[k] == services[i] && former_paths[k].record == record) paths_.back() = former_paths[k];
        }
      }
    }
  }

  port::Server& own(std::vector<port::Server>& peers) const {
    return *std::ranges::find(peers, provisional_id_, &port::Server::id);
  }

  std::shared_ptr<QueryRound> next_round(QueryExtent extent) {
    ++rounds_;
    Milliseconds timeout = rounds_ % 4 == 0 ? long_query_timeout : query_timeout;
    if (std::exchange(has_busy_peer_, false)) timeout = busy_query_timeout;
    return std::make_shared<QueryRound>(config_, paths_, extent, timeout);
  }

  std::vector<Result<port::BootstrapStatus>> query_all(QueryRound& round) {
    auto results = round.run(listed_, config_.transports, deadline_);
    paths_ = round.paths();
    for (std::size_t i = 0; i < results.size(); ++i) {
      const bool has_accepted = paths_[i].round_trip != Milliseconds(0);
      if (has_accepted && results[i].error() == errc::timeout) has_busy_peer_ = true;
    }
    return results;
  }

  /// Returns whether one of the refusals in `results` came from a member of a cluster that this peer can
  /// join. A refusal gives no reason: its sender may have a different key, or only a different list of peers.
  /// To find out, this function logs in at each sender again, as a joining peer. Only a member with the same
  /// key accepts that login. The login alone changes nothing in the cluster.
  bool is_refused_by_member(const std::vector<Result<port::BootstrapStatus>>& results) {
    std::vector<std::string> addresses;
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (results[i].error() == errc::peer_rejected) addresses.push_back(listed_[i].address);
    }
    if (addresses.empty()) return false;
    PeerRules rules = config_.self->rules();
    rules.cluster = joining_cluster();
    rules.joining_address = own(listed_).address;
    rules.self = provisional_id(rules.joining_address);
    const std::vector<port::Server> refusing = provisional_members(addresses);
    const auto known = std::make_shared<KnownPeers>();
    known->set_committed(refusing);
    BootstrapConfig joining = config_;
    joining.self = std::make_shared<BootstrapPeer>(
        std::make_shared<PeerAuthenticator>(std::move(rules), known), config_.self->status());
    const auto round =
        std::make_shared<QueryRound>(std::move(joining), std::vector<QueryPath>(refusing.size()),
                                     QueryExtent::login_only, long_query_timeout);
    return std::ranges::any_of(round->run(refusing, config_.transports, deadline_),
                               [](const auto& login) { return login.has_value(); });
  }

  /// Searches the answers for an existing cluster. The result is:
  /// - the first answer that lists this peer as an initial member;
  /// - an error, if some answers describe a cluster but none lists this peer;
  /// - nothing, if no answer describes a cluster.
  ///
  /// All answers are searched before the error is returned, because some senders may no longer know the
  /// initial members, and so list none.
  std::optional<Result<port::BootstrapStatus>> find_cluster(
      const std::vector<Result<port::BootstrapStatus>>& results) {
    const port::Server wanted{self_, own(listed_).address, port::ServerRole::voter};
    const port::Server* from = nullptr;
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (!results[i] || !results[i]->identity) continue;
      if (std::ranges::contains(results[i]->members, wanted)) return results[i];
      if (from == nullptr) from = &listed_[i];
    }
    if (from == nullptr) return std::nullopt;
    return Error(errc::peer_rejected,
                 fmt::format("{} belongs to a cluster that was formed without this directory; a peer that "
                             "lost its data must join as a new one: run `peerq cluster replace` on the "
                             "cluster, and remove this peer's own address from its list of peers",
                             from->address));
  }

  /// Returns the reason why this peer must not create the cluster now, or "" if it should create the cluster.
  /// Call it only after all initial members have answered that they have no cluster.
  std::string obstacle_to_creation(SteadyTime asked_at) const {
    if (!is_creator()) return listed_.front().address + " (has not formed the cluster yet)";
    // With `auto_join`, the initial members must have reported no cluster for the whole of
    // `former_peer_pause`. By then, any running member of an existing cluster has dialled each initial member
    // that it can reach.
    const bool is_early = config_.self->rules().auto_join && asked_at < unanimous_since_ + former_peer_pause;
    return is_early ? "nobody, but the peers are still listening for members of an existing cluster" : "";
  }

  port::BootstrapStatus create_cluster(std::vector<port::Server> members) const {
    return {.peer = self_,
            .identity = port::new_identity(*config_.entropy),
            .members = std::move(members),
            .entry_version = config_.self->status().entry_version};
  }

  const BootstrapConfig& config_;
  const SteadyTime deadline_;
  const PeerId self_;
  /// `provisional_id_` is this peer's provisional id. `listed_` has the configured peers, each under its
  /// provisional id.
  const PeerId provisional_id_;
  std::vector<port::Server> listed_;
  /// The path to each peer of `listed_`, in the same order.
  std::vector<QueryPath> paths_;
  std::uint64_t rounds_ = 0;
  /// Whether a query of the last round timed out although its host is known to accept connections.
  bool has_busy_peer_ = false;
  /// The start of the current series of rounds in which all initial members answered that they have no
  /// cluster.
  SteadyTime unanimous_since_ = SteadyTime::never();
  SteadyTime first_called_at_ = SteadyTime::never();
  std::string missing_;
  Awaited awaited_ = Awaited::admission;
};

void pause_until(const BootstrapConfig& config, SteadyTime end) {
  std::atomic<std::uint32_t> nothing{0};
  node::await_flag(*config.executor, *config.clock, nothing, end, config.stop);
}

/// Repeats `round` until it returns a result. On a timeout, the error's detail begins with `failure`.
Result<port::BootstrapStatus> discover(
    const BootstrapConfig& config, SteadyTime deadline,
    std::optional<Result<port::BootstrapStatus>> (ClusterDiscovery::*round)(), const char* failure) {
  ClusterDiscovery discovery(config, deadline);
  const SteadyTime began = config.clock->steady();
  while (!config.stop.stop_requested()) {
    auto found = (discovery.*round)();
    if (config.stop.stop_requested()) break;  // A round that was cut short proves nothing.
    if (found) return std::move(*found);
    if (config.on_waiting) config.on_waiting(discovery.awaited(), discovery.missing());
    const SteadyTime now = config.clock->steady();
    if (now >= deadline) return Error(errc::timeout, failure + discovery.missing());
    const auto pause = std::clamp((now - began) / 10, round_pause_min, round_pause_max);
    pause_until(config, std::min(deadline, now + pause));
  }
  return Error(errc::cancelled, "stopped while waiting for the other peers");
}

/// Waits briefly, and fails if a member of an existing cluster has connected. This check protects a peer that
/// is the only initial member. Such a peer may have formed a cluster earlier and then lost its directory, and
/// it has no other initial member to ask. But the peers that were added to the earlier cluster keep dialling
/// its address. The check is only a precaution, because it finds nothing if none of those peers is running.
Error check_for_former_peers(const BootstrapConfig& config) {
  pause_until(config, config.clock->steady() + former_peer_pause);
  if (!config.self->was_contacted()) return {};
  return {errc::peer_rejected,
          "refusing to start a new cluster: members of an existing one are connecting to this "
          "address. If this peer lost its data, run `peerq cluster replace` on that cluster "
          "and list the other members in peers instead of this address. Otherwise stop those "
          "members, or give all initial members the same list of peers"};
}

}  // namespace

Result<port::BootstrapStatus> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline) {
  if (config.self->is_alone()) {
    if (Error error = check_for_former_peers(config); error.code != errc::ok) return error;
  }
  return discover(config, deadline, &ClusterDiscovery::bootstrap_round,
                  "the cluster is not formed yet; missing: ");
}

Result<port::BootstrapStatus> join_cluster(const BootstrapConfig& config, SteadyTime deadline) {
  return discover(config, deadline, &ClusterDiscovery::join_round, "cannot join the cluster: ");
}

Result<void> reach_own_address(const BootstrapConfig& config, SteadyTime deadline) {
  const auto answer = discover(config, deadline, &ClusterDiscovery::own_address_round,
                               "cannot join the cluster, because this peer's address does not lead to it: ");
  if (!answer) return answer.error();
  return {};
}

}  // namespace peerq::remote
