#pragma once
// The state machine of the catalog shard. It holds the names, ids and configurations of all queues, the users
// and their rights, the desired cluster membership and the shard map. Data shards learn its decisions through
// `Configure` and confirm them with `Configured`.
//
// Invariants:
// - A queue's dead-letter queue exists and has a `CatalogSourceRow` for it.
// - Queue ids and principal ids are never reused.
// - A deleted queue's name is free at once, but the deletion is kept until its shard has confirmed it.
// - Every shard of a spread queue is in the shard map, which counts the queue there.
// - A topic and its subscribers exist, list each other, and are on the same shards.
// - Every grant belongs to an existing user.
// - No two access keys have the same id.
//
// The methods are defined in catalog_engine_{apply,dead_letter,spread,growth,topics}.ipp. Users and their
// rights are a separate part, `CatalogUsers`.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/queue_option_table.hpp"
#include "peerq/engine/catalog/catalog_users.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The state machine of the catalog shard, over tables that it does not own.
///
/// **Errors** every method lets `TablesFailure` through; the engine and its tables must then be discarded
/// (S55).
/// **Thread** one at a time.
template <Tables T>
class CatalogEngine {
 public:
  /// `first_queue` is the id of the first queue. It is ignored once the tables hold the catalog's counters.
  CatalogEngine(T& tables, QueueId first_queue) noexcept : tables_(&tables), counters_(tables, first_queue) {}
  CatalogEngine(const CatalogEngine&) = delete;
  CatalogEngine& operator=(const CatalogEngine&) = delete;

  /// Applies one entry; `effects` is cleared first.
  /// **Errors** `TablesFailure{version_mismatch}` for an entry of a newer format, before any change (S53).
  void apply(LogIndex index, const EntryView& entry, Effects& effects);

  std::optional<QueueConfig> find(std::string_view name) const;
  std::optional<QueueConfig> find(QueueId queue) const;
  /// When the queue was created; 0 if there is none.
  WallTime created(std::string_view name) const;
  /// Up to `max` queues whose names start with `prefix` and follow `after`.
  std::vector<QueueConfig> list(std::string_view prefix, std::string_view after, std::size_t max) const;
  /// The configurations that data shards have not confirmed: live queues by name, then deleted ones by id.
  std::vector<Configure> unconfirmed() const;
  /// Whether there is a queue of this name whose shards have not confirmed its configuration.
  bool is_unconfirmed(std::string_view name) const;
  /// Up to `max` unconfirmed deletions of queues whose ids follow `after`.
  std::vector<Configure> deletions_after(QueueId after, std::size_t max) const;
  std::optional<UserInfo> user(std::string_view name) const { return users_.find(name); }
  /// All users, ordered by name.
  std::vector<UserInfo> users() const { return users_.list({}, ~std::size_t{0}); }
  /// The users whose names follow `after`, until they and their patterns are at least `rows` together.
  std::vector<UserInfo> users_after(std::string_view after, std::size_t rows) const {
    return users_.list(after, rows);
  }
  /// The desired membership, ordered by address. Empty until the first membership change.
  std::vector<MemberInfo> members() const;
  ShardMap shards() const { return counters_.load().shards; }
  /// The counter of queue ids; see `is_assigned`.
  QueueId next_queue() const { return counters_.load().next_queue; }
  /// The catalog has no timers.
  NextDue next_due() const { return {}; }

 private:
  // One overload for each command of the catalog; the template rejects all others.
  void execute(const CreateQueue& command, Reply& reply);
  void execute(const UpdateQueue& command, Reply& reply);
  void execute(const PauseQueue& command, Reply& reply);
  void execute(const MoveHome& command, Reply& reply);
  void execute(const DeleteQueue& command, Reply& reply);
  void execute(const CreateSubscribedTopic& command, Reply& reply);
  void execute(const Subscribe& command, Reply& reply);
  void execute(const Unsubscribe& command, Reply& reply);
  void execute(const SpreadQueue& command, Reply& reply);
  void execute(const AdvanceSpreading& command, Reply& reply);
  void execute(const Configured& command, Reply& reply);
  void execute(const NewEpoch& command, Reply& reply);
  void execute(const ChangeMembers& command, Reply& reply);
  void execute(const ChangeShards& command, Reply& reply);
  void execute(const PutUser& put, Reply& reply) {
    finish(put.name, users_.put(put, header_.stamps.wall), reply);
  }
  void execute(const RemoveUser& remove, Reply& reply) { finish(remove.name, users_.remove(remove), reply); }
  void execute(const GrantRights& grant, Reply& reply) { finish(grant.user, users_.grant(grant), reply); }
  void execute(const RevokeRights& revoke, Reply& reply) {
    finish(revoke.user, users_.revoke(revoke), reply);
  }
  void execute(const AddAccessKey& add, Reply& reply) { finish(add.user, users_.add_access_key(add), reply); }
  void execute(const RemoveAccessKey& remove, Reply& reply) {
    finish(remove.user, users_.remove_access_key(remove), reply);
  }
  void execute(const Tick&, Reply&) {}
  template <class Body>
  void execute(const Body&, Reply& reply) {
    detail::fail(reply, {errc::invalid_argument, "a queue command was sent to the catalog shard"});
  }
  void finish(std::string_view user_name, Error outcome, Reply& reply);

  // Queues.
  void create_new(const CreateQueue& command, Reply& reply);
  void change_options(CatalogQueueRow row, const QueueOptions& options, Reply& reply);
  std::optional<CatalogQueueRow> find_queue(std::string_view name, QueueId queue, Reply& reply) const;
  CatalogQueueRow insert_queue(QueueConfig config);
  void save_queue(const CatalogQueueRow& row);
  std::optional<CatalogQueueRow> find_by_id(QueueId queue) const;
  static void reply_with(const CatalogQueueRow& row, Reply& reply);

  // Dead-letter queues.
  struct DeadLetterTarget {
    Error error;
    /// 0 if there is no dead-letter queue or it is `missing`.
    QueueId queue;
    /// The dead-letter queue does not exist and must be created.
    bool missing = false;
  };
  DeadLetterTarget check_dead_letter(const QueueConfig& source) const;
  Error check_chain(QueueId source, const CatalogQueueRow& target) const;
  std::size_t longest_source_chain(QueueId queue, std::size_t hops) const;
  QueueId ensure_dead_letter(const DeadLetterTarget& target, const QueueConfig& source, Reply& reply);
  void link(QueueId source, QueueId target);
  void unlink(QueueId source, QueueId target);
  std::optional<QueueId> first_source(QueueId target, QueueId after) const;
  bool unlink_sources(QueueId target, std::size_t max, Reply& reply);

  // Topics.
  void declare_subscriber(const Subscribe& command, const QueueConfig& topic, Reply& reply);
  void end_subscriptions(const QueueConfig& deleted, Reply& reply);
  void remove_subscriber(CatalogQueueRow& topic, QueueId queue);
  void forget_topic(QueueId queue, QueueId topic);
  Error check_subscriptions(QueueConfig queue, const QueueOptions& options) const;
  std::optional<CatalogQueueRow> find_topic(std::string_view name, QueueId id, Reply& reply) const;
  CatalogQueueRow require_linked(QueueId id) const;

  // Spread queues.
  Error place(const CreateQueue& command, ShardMap& map, QueueConfig& config) const;
  void count_parts(ShardMap map, const std::vector<ShardId>& parts, bool is_added);
  void save_shards(ShardMap map);
  void unconfirm_spread_queues(const ChangeShards& command, Reply& reply);
  Error check_may_grow(const QueueConfig& queue) const;
  void begin_spreading(QueueConfig& queue);

  T* tables_;
  detail::CatalogCounters<T> counters_;
  detail::CatalogUsers<T> users_{*tables_, counters_};
  /// A cache for the dead-letter queues that are being deleted: they have no source up to this id. A search
  /// from the start would pass over every row that was erased since the last checkpoint.
  std::map<QueueId, QueueId> unlinked_through_;
  EntryHeader header_;
  /// The effects of the current entry; null between entries.
  Effects* effects_ = nullptr;
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/engine/catalog/catalog_engine_apply.ipp"
#include "peerq/engine/catalog/catalog_engine_dead_letter.ipp"
#include "peerq/engine/catalog/catalog_engine_growth.ipp"
#include "peerq/engine/catalog/catalog_engine_spread.ipp"
#include "peerq/engine/catalog/catalog_engine_topics.ipp"

#include "peerq/base/header_end.ipp"
