#pragma once
// The queries: calls that read state, and need no log entry. Each is a struct with its arguments, the type of
// its result and its traits. The queue that a query is about is in its request (`Routing::queue`).
//
// To add a query:
// 1. Declare its struct here, and add it to `AllQueries`. Rights and routing follow from its traits.
// 2. Append a `port::Question`, and add a row to `QueryLayouts` in remote/query_codec.cpp. A new type of
//    result needs an overload of `ResultMover::map` there. Only a kind of value that `Ask` or `Answer` lacks
//    needs the schema.
// 3. Answer it, with the overloads that its traits call for:
//    - `Scope::queue` with `reads_tables`: `read` in loop/admission/table_queries.cpp;
//    - `Merge::all_parts` or `custom`: `merge_results` or `route_to_parts` in routing/parts/queries.cpp;
//    - `Scope::catalog` or `users`: `CatalogRequests::answer`;
//    - `is_for_monitor`: `answer` in api/monitoring/monitor_calls.cpp;
//    - `Scope::node` otherwise: `ask_stores` in routing/node_queries.cpp, and the dispatcher's
//      `read_about_store`.
// 4. Add the method of the API, which passes the query to `detail::query`.
// 5. If clients send it, make `CallDispatcher::take_front` fail it with `not_supported` on a link without
//    `feature_this_release`, because the last release's server would drop the connection.
// 6. Add it to query_traits_test.cpp and query_codec_test.cpp.
//
// A query does not compile without its traits, a field for each argument, or one of these overloads. The
// compiler cannot check two cases: a result with wall times needs an overload of `shift_back`
// (shard/time/clock_offset.cpp), and a query that waits needs a branch in `Admission::admit_query`.

#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

#include "call/query_traits.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::node {

/// A queue or a topic as the catalog shows it.
struct CatalogEntry {
  engine::QueueConfig config = {};
  WallTime created = {};
  /// Set for a queue that was spread after its creation.
  std::optional<SpreadStatus> spreading = {};
  /// One for each of `config.topic.subscribers`. The caller may have no rights on the subscribers, so these
  /// have only the options that affect the result of a publish.
  std::vector<QueueOptions> subscriber_options = {};
};

struct FindQueue {
  std::string name = {};
  bool is_topic = false;
  /// Applies with `stale_ok`. After a crash, a peer restarts from its last checkpoints, and normally refuses
  /// the query until it has caught up with a leader. If this flag is set, the peer answers from the older
  /// state instead (S48). The flag is not sent to a server.
  bool accepts_unconfirmed = false;

  using Result = CatalogEntry;
  static constexpr auto traits = QueryTraits::catalog_read(QueryRight::any_on_queue());
};

/// Lists the queues, or the topics, that the caller may see.
struct ListQueues {
  std::string prefix = {};
  std::string after = {};
  /// The subscribers of a topic count too, which bounds the size of the answer.
  std::uint32_t max = 0;
  bool of_topics = false;

  using Result = std::vector<CatalogEntry>;
  static constexpr auto traits = QueryTraits::catalog_read(QueryRight::user());
};

struct ListUsers {
  std::string after = {};
  std::uint32_t max = 0;

  using Result = std::vector<engine::UserSummary>;
  static constexpr auto traits = QueryTraits::for_administrators(Scope::users, "list or change users");
};

/// An administrator can read the hash in a backup too.
struct ReadPasswordHash {
  std::string user = {};

  /// Empty if there is no such user, or the user has no password.
  using Result = std::string;
  static constexpr auto traits = QueryTraits::for_administrators(Scope::users, "list or change users");
};

struct ReadStats {
  /// A *confirmed read* reflects every change that was acknowledged before it began (S113). An ordinary read
  /// cannot promise that, because a leader that is cut off from the majority goes on answering until it
  /// notices the network partition. Such a leader cannot commit, so a confirmed read waits until a new log
  /// entry is committed.
  bool is_confirmed = false;

  using Result = engine::QueueStats;
  static constexpr auto traits =
      QueryTraits::queue_read(Merge::all_parts, Right::look, Right::monitor).partial();
};

struct ReadPage {
  /// Its `queue` is ignored.
  engine::PageRequest page = {};

  using Result = engine::MessagePage;
  static constexpr auto traits = QueryTraits::queue_read(Merge::custom, Right::look).partial();
};

struct GetMessage {
  MessageId id = {};

  /// A page with this one message.
  using Result = engine::MessagePage;
  static constexpr auto traits = QueryTraits::queue_read(Merge::first_found, Right::look);
};

struct ExplainedMessage {
  engine::Explanation explanation = {};
  /// For the first hold that names a lease. The shard sets the epoch, and a server adds the MAC.
  port::LeaseProof proof = {};
};

struct ExplainMessage {
  MessageId id = {};

  using Result = ExplainedMessage;
  static constexpr auto traits = QueryTraits::queue_read(Merge::first_found, Right::look);
};

struct ListGroups {
  std::string after = {};
  std::uint32_t max = 0;
  /// Restricts the list to the groups in this state.
  std::optional<GroupState> state = {};

  using Result = engine::GroupPage;
  static constexpr auto traits = QueryTraits::queue_read(Merge::all_parts, Right::look).partial();
};

struct LastRedrive {
  /// Empty if the queue has had no redrive.
  std::optional<engine::RedriveRow> row = {};
  /// The id and the name of the target queue. They are empty if the redrive has none, or it was deleted.
  QueueId target = {};
  std::string target_name = {};
};

struct ReadRedrive {
  using Result = LastRedrive;
  static constexpr auto traits = QueryTraits::queue_read(Merge::all_parts, Right::look, Right::monitor);
};

/// Lists a page of schedules, without their messages.
struct ListSchedules {
  std::string after = {};

  using Result = std::vector<engine::ScheduleInfo>;
  static constexpr auto traits = QueryTraits::queue_read(Merge::all_parts, Right::look);
};

/// Reads one schedule, with its message.
struct FindSchedule {
  std::string name = {};

  using Result = std::optional<engine::ScheduleInfo>;
  static constexpr auto traits = QueryTraits::queue_read(Merge::all_parts, Right::look);
};

/// Waits for the outcome of a message. `AccessControl::check_outcome` also checks whose request it was (S77).
struct AwaitOutcome {
  MessageId id = {};

  using Result = engine::OutcomeRow;
  static constexpr QueryTraits traits{.scope = Scope::queue,
                                      .callers = Callers::clients,
                                      .right = QueryRight::on_queue(Right::send, Right::look),
                                      .merge = Merge::custom,
                                      .waits = true};
};

struct Availability {
  /// Whether the shard has stored the result of an earlier attempt of the receive.
  bool is_remembered = false;
  /// If `is_remembered` is false: the number of messages that a receive could get, or the number of groups if
  /// the queue is a FIFO queue.
  std::uint64_t count = 0;
};

/// With this query a router finds the parts of a queue that have messages.
struct CountAvailable {
  /// How long the query may wait for a message. A query that waits is called a *watch*.
  Milliseconds wait{0};
  /// The router sends this query on behalf of a receive. If the receive may be a retry, the shard must check
  /// whether an earlier attempt was served. These two fields identify the receive: one by its attempt id, and
  /// the other by its session and sequence number.
  std::string attempt_id = {};
  engine::Origin retried = {};

  using Result = Availability;
  static constexpr auto traits = QueryTraits::for_peers(QueryRight::on_queue(Right::look)).waiting();
};

/// A *joint watch*: waits until any of several queues of one spread shard has messages. The request's own
/// `queue` is 0.
struct WatchQueues {
  Milliseconds wait{0};
  /// The ids of the queues; see joint_watch.hpp.
  std::string queues = {};

  /// A bit for each listed queue, which is set if the queue has messages or is unknown to the shard. To learn
  /// which is the case, the caller must query that queue separately.
  using Result = std::uint64_t;
  static constexpr auto traits = QueryTraits::for_peers(QueryRight::on_queue(Right::look)).waiting();
};

/// Reads what a parent reports about its handover, with a page of its groups (S86).
struct ReadHandover {
  std::string after = {};
  std::uint32_t max = 0;

  using Result = engine::HandoverReport;
  static constexpr auto traits = QueryTraits::for_peers(QueryRight::on_queue(Right::look));
};

/// Reads the status of a spread shard from the shard's leader.
struct ReadShard {
  using Result = port::ShardView;
  static constexpr auto traits = QueryTraits::for_peers(QueryRight::none());
};

/// Runs one step of a backup at the leader of a store's shard.
struct RunBackupStep {
  port::BackupAsk backup = {};

  using Result = port::BackupAnswer;
  static constexpr auto traits = QueryTraits::for_administrators(Scope::queue, "make a backup");
};

/// Reads the disk usage of the queried peer.
struct ReadUsage {
  using Result = port::StoreUsage;
  static constexpr auto traits = QueryTraits::for_administrators(Scope::node, "read the node's disk usage");
};

struct ClusterReport {
  port::ClusterView cluster = {};
  /// The router adds the next two fields, if there are spread shards.
  std::optional<port::ShardsView> shards = {};
  /// The queues that are being spread.
  std::vector<SpreadStatus> spreading = {};
};

/// Reads the cluster as the queried peer sees it.
struct ReadCluster {
  using Result = ClusterReport;
  static constexpr auto traits =
      QueryTraits::for_administrators(Scope::node, "inspect or change the cluster");
};

// The arguments and results of monitoring are types of the API, which the node does not know. It carries them
// encoded (api/monitoring/reports.hpp).

struct ReadReadiness {
  /// The encoded `Readiness`.
  using Result = std::string;
  static constexpr auto traits = QueryTraits::for_monitor(QueryRight::none());
};

struct ReadMetrics {
  /// The encoded `MetricsOptions`.
  std::string options = {};

  /// The encoded `Metrics`.
  using Result = std::string;
  static constexpr auto traits = QueryTraits::for_monitor(QueryRight::user());
};

/// It changes something, but repeating it is harmless.
struct ConfirmClock {
  using Result = std::monostate;
  static constexpr auto traits = QueryTraits::for_monitor(QueryRight::administrator("confirm the clock"));
};

struct ListBridges {
  /// The encoded list of `BridgeStatus`.
  using Result = std::string;
  static constexpr auto traits = QueryTraits::for_monitor(QueryRight::user());
};

/// Records the status of a bridge. The user also needs the right `receive` on the bridge's source.
struct ReportBridge {
  /// The encoded `BridgeStatus`.
  std::string status = {};
  /// The report is to stay current while its connection lasts.
  bool is_lasting = false;

  /// Whether the server has agreed to `is_lasting`.
  using Result = bool;
  static constexpr auto traits = QueryTraits::for_monitor(QueryRight::user());
};

template <IsQuery... Query>
struct QueryList {
  /// Says which of the queries a request holds.
  using Type = std::variant<std::type_identity<Query>...>;
};

/// The order has no meaning.
using AllQueries =
    QueryList<FindQueue, ListQueues, ListUsers, ReadPasswordHash, ReadStats, ReadPage, GetMessage,
              ExplainMessage, ListGroups, ReadRedrive, ListSchedules, FindSchedule, AwaitOutcome,
              CountAvailable, WatchQueues, ReadHandover, ReadShard, RunBackupStep, ReadUsage, ReadCluster,
              ReadReadiness, ReadMetrics, ConfirmClock, ListBridges, ReportBridge>;

}  // namespace peerq::node
