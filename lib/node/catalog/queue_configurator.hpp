#pragma once
// Carries the catalog's changes of queues to the shards that store the queues.
//
// Creating, updating or deleting a queue takes four steps:
// 1. The catalog commits the change.
// 2. The queue's shard commits a `Configure` command.
// 3. The caller gets its answer.
// 4. The catalog commits a `Configured` command, which marks the change as finished.
// After a crash at any point, `resume` continues the unfinished changes.
//
// If a shard of a new spread queue has no disk space for its store, the queue is *withdrawn*: it is deleted
// before any caller gets a handle, so that its creation can fail with storage_full.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/catalog/part_configurator.hpp"
#include "node/shard/placement.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class QueueConfigurator {
 public:
  explicit QueueConfigurator(ShardRunner& catalog) noexcept
      : context_(catalog.services.context),
        catalog_(catalog),
        placement_(context_, catalog.view),
        parts_(catalog) {}

  /// Returns whether calls on a handle of the queue can succeed, at least in some of the queue's parts. For a
  /// spread queue, only the catalog's leader knows this.
  bool is_usable(const engine::QueueConfig& queue) const {
    return placement_.is_configured(queue) && !parts_.is_being_created(queue.id) &&
           !withdrawing_.contains(queue.id);
  }
  /// Returns whether some spread shard has no disk space for its store.
  bool awaits_room() const { return parts_.awaits_room(); }

  /// Takes a change of a queue that the catalog has applied. Finishes the request once the queue's shards
  /// have applied the change too.
  void changed(const RequestPointer& request);
  /// Finishes a lookup of the queue once `is_usable` is true for the queue.
  void finish_when_usable(const RequestPointer& lookup, const engine::QueueConfig& queue);
  /// Returns whether some part of the spread queue may not have its latest configuration yet. Only the leader
  /// knows this.
  bool is_pending(QueueId queue) const { return is_resuming() || parts_.is_pending(queue); }
  /// Configures the parts of a queue for the next stage of spreading (S86). Lookups of the queue do not wait
  /// for this configuration.
  void continue_with(const engine::Configure& command) {
    parts_.configure(command, [](const Error&) {});
  }
  /// Configures the changed queues whose *home* is this peer, that is, the queues that only this peer stores.
  /// Every peer calls it after applying an entry of the catalog.
  void configure_local(const engine::Effects& effects);
  /// Starts a scan of the catalog for committed changes that have not reached their shards, and passes those
  /// changes on. After a restart, the scan also configures every local `memory` queue again, because the
  /// memory shard starts empty.
  void resume();
  bool is_resuming() const { return catalog_.scans.is_running(Scan::configurations); }
  /// Continues an unfinished change of this queue at once, in case the scan of `resume` has not reached the
  /// queue yet. It is called when the queue is looked up.
  void resume_queue(const engine::QueueConfig& queue);
  /// Removes the local queues that were deleted while this peer was down or disconnected.
  void drop_deleted();

  /// Deletes the reply queues of the sessions that ended before this peer became the leader (S77).
  void resume_reply_queues();

  void poll() { parts_.poll(); }
  SteadyTime next_deadline() const noexcept { return parts_.next_deadline(); }
  /// Ends the requests whose deadline has passed. The configuration of their queues continues.
  void expire();
  void end_all(const Error& error);

 private:
  /// A change or a lookup whose request waits for shards to confirm a configuration.
  struct Change {
    RequestPointer request;
    std::size_t unconfirmed = 0;
    /// The queue that the request creates or looks up, and returns a handle of. For other requests this is 0.
    QueueId opens = {};
  };

  /// The position of the scan that `resume` starts. The scan visits the deleted queues by id, and then the
  /// existing queues by name. Each field holds the last queue visited.
  struct Position {
    QueueId deleted;
    std::string name;
  };

  bool knows_stored_queues() const;
  ScanProgress resume_slice(Position& after);
  ScanProgress resume_reply_slice(std::string& after);
  bool needs_configuration(const engine::QueueConfig& queue) const;
  void configure_targets(const engine::QueueConfig& queue);
  /// Passes a configuration to the queue's shards. `change` is the key in `changes_` of the request that
  /// waits for it, or 0 if no request waits.
  void configure(const engine::Configure& command, std::uint64_t change);
  OnConfigured callback_for(std::uint64_t change, QueueId queue);
  void configured(std::uint64_t change, QueueId queue, const Error& error);
  void continue_deletion(std::uint64_t change);
  void refuse_creation(std::uint64_t change, QueueId queue, const Error& no_room);
  void withdraw(const engine::QueueConfig& queue, const Error& no_room);
  void confirm(std::uint64_t change);
  void fail(std::uint64_t change, const Error& error, bool is_shard_down = false);

  Context& context_;
  ShardRunner& catalog_;
  const Placement placement_;
  PartConfigurator parts_;
  std::map<std::uint64_t, Change> changes_;
  std::uint64_t last_change_ = 0;
  /// The id that the catalog would have given to the next new queue when `resume` was called. Queues with
  /// lower ids existed before and may have been used, so they are never withdrawn.
  std::optional<QueueId> first_new_queue_;
  std::set<QueueId> withdrawing_;
  /// The scan of `resume` reads the queues in batches. This set has the queues that were passed to their
  /// shards since the latest batch began, so that the scan does not pass them a second time.
  std::set<QueueId> resumed_;
};

/// Proposes to delete the reply queue of a session that has ended, if the session has a reply queue (S77).
void delete_reply_queue(ShardRunner& catalog, SessionId session);

}  // namespace peerq::node
