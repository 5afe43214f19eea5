#pragma once
// Carries the catalog's decisions to the shards that store the queues.
//
// Creating, updating or deleting a queue takes the catalog's entry, then `Configure` in the queue's shard,
// then the answer, and last `Configured` in the catalog. After a crash at any point, `resume` continues.
//
// If a shard of a new spread queue finds no space for its store, the queue is *withdrawn*: it is deleted
// before anybody gets a handle, so that its creation can end with storage_full.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "catalog/part_configurator.hpp"
#include "shard/placement.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class QueueConfigurator {
 public:
  explicit QueueConfigurator(ShardRunner& catalog) noexcept
      : context_(catalog.services.context),
        catalog_(catalog),
        placement_(context_, catalog.view),
        parts_(catalog) {}

  /// Whether a handle of the queue can be used, at least for some parts. For a spread queue only the leader
  /// can tell.
  bool is_usable(const engine::QueueConfig& queue) const {
    return placement_.is_configured(queue) && !parts_.is_being_created(queue.id) &&
           !withdrawing_.contains(queue.id);
  }
  /// Whether a shard has no space for its store.
  bool awaits_room() const { return parts_.awaits_room(); }

  /// The catalog has applied this change of a queue. It is finished once the shards have it too.
  void changed(const RequestPointer& request);
  /// Finishes a lookup of the queue once it `is_usable`.
  void finish_when_usable(const RequestPointer& lookup, const engine::QueueConfig& queue);
  /// Whether a part of the spread queue may lack its configuration. Only the leader can tell.
  bool is_pending(QueueId queue) const { return is_resuming() || parts_.is_pending(queue); }
  /// Passes on the configuration with which a spread queue begins a stage (S86). Lookups do not wait for it.
  void continue_with(const engine::Configure& command) {
    parts_.configure(command, [](const Error&) {});
  }
  /// On every peer, after an entry of the catalog: configures the queues whose home is here.
  void configure_local(const engine::Effects& effects);
  /// Starts to configure what the catalog has decided and a shard does not know. The memory shard starts
  /// empty.
  void resume();
  bool is_resuming() const { return catalog_.scans.is_running(Scan::configurations); }
  /// For a lookup: continues an unfinished change of this queue, if the scan of `resume` may not have yet.
  void resume_queue(const engine::QueueConfig& queue);
  /// Removes the local queues that were deleted while this peer was away.
  void drop_deleted();

  /// Deletes the reply queues of the sessions that ended before this peer led (S77).
  void resume_reply_queues();

  void poll() { parts_.poll(); }
  SteadyTime next_deadline() const noexcept { return parts_.next_deadline(); }
  /// Ends the changes whose deadline has passed. Their queues are still configured.
  void expire();
  void end_all(const Error& error);

 private:
  /// A change or a lookup that waits for shards.
  struct Change {
    RequestPointer request;
    std::size_t unconfirmed = 0;
    /// For a creation or a lookup: the queue whose handle it returns. Otherwise 0.
    QueueId opens = {};
  };

  /// How far `resume` has come: the last deleted queue, and the name of the last live one.
  struct Position {
    QueueId deleted;
    std::string name;
  };

  bool knows_stored_queues() const;
  ScanProgress resume_slice(Position& after);
  ScanProgress resume_reply_slice(std::string& after);
  bool needs_configuration(const engine::QueueConfig& queue) const;
  void configure_targets(const engine::QueueConfig& queue);
  /// `change` is a key of `changes_`, or 0 if nobody waits.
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
  /// The catalog's `next_queue` at `resume`. Older queues may have been used, and are never withdrawn.
  std::optional<QueueId> first_new_queue_;
  std::set<QueueId> withdrawing_;
  /// The queues that were passed to their shards since the last slice of `resume` began.
  std::set<QueueId> resumed_;
};

/// Proposes to delete the reply queue of a session that has ended, if it has one (S77).
void delete_reply_queue(ShardRunner& catalog, SessionId session);

}  // namespace peerq::node
