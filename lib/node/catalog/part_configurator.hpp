#pragma once
// Sends the configuration of a spread queue to the shards of its parts, and retries until all of them have
// confirmed it. One *attempt* calls every part that has not confirmed yet.
//
// Only the catalog's leader configures parts. After a change of leader, the new leader continues with the
// configurations that are not confirmed yet.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "node/shard/configure_shard.hpp"

namespace peerq::node {

/// Returns the queue's options, with each limit reduced to the part's share (S84). A part that no longer
/// takes new messages keeps the undivided limits.
QueueOptions share_of_limits(const engine::QueueConfig& queue, std::size_t part);

/// Returns the `Configure` command for one part of a queue, with the part's share of the queue's limits
/// (S80).
engine::Configure part_configuration(const engine::Configure& queue, std::size_t part,
                                     const CatalogView& catalog);

/// **Thread** the catalog's strand.
class PartConfigurator {
 public:
  explicit PartConfigurator(ShardRunner& catalog) noexcept
      : catalog_(catalog), context_(catalog.services.context) {}

  /// Starts to send the configuration to all parts of the queue. Calls `done` when all parts have confirmed
  /// it, or with an error if a part refuses it or its shard is down. `done` may be empty.
  void configure(const engine::Configure& command, OnConfigured done);
  /// Returns whether some part of the queue may not have its latest configuration yet.
  bool is_pending(QueueId queue) const { return jobs_.contains(queue); }
  /// Returns whether the queue is new and its parts are expected to be configured soon. Until they are, calls
  /// on a handle of the queue would only fail.
  bool is_being_created(QueueId queue) const;
  /// Returns whether the last attempt to configure the queue failed because one of its shards is down.
  bool has_down_shard(QueueId queue) const;
  /// Returns whether any queue, even a deleted one, waits for a shard that has no disk space for its store.
  bool awaits_room() const;
  /// Returns an error detail that lists the shards which have not yet confirmed the queue's configuration.
  std::string describe_pending(QueueId queue) const;
  /// Calls `done` when `is_being_created` becomes false, or when a part refuses the queue. `is_being_created`
  /// must be true at the time of the call.
  void await_creation(QueueId queue, OnConfigured done);
  void poll();
  SteadyTime next_deadline() const noexcept { return retry_at_; }

 private:
  struct Job {
    /// The command with the newest version of the queue's configuration.
    engine::Configure command;
    /// Whether the queue may not exist yet on some of its shards, so that lookups of the queue must wait. The
    /// flag is set for a new queue, and for a job that was started after a crash or the recovery of a shard.
    /// It is cleared when a part fails to answer, so that callers can use the other parts.
    bool is_creation = false;
    /// The callbacks in `waiting` wait until all parts are configured. Those in `lookups` wait only while
    /// `is_creation` is set.
    std::vector<OnConfigured> waiting = {};
    std::vector<OnConfigured> lookups = {};
    /// `open_calls` counts the calls of the current attempt that have not ended yet. `error` is the attempt's
    /// first error other than storage_full, or storage_full if there was no other.
    std::size_t open_calls = 0;
    Error error = {};
    bool is_shard_down = false;
    /// Whether the last completed attempt failed only because shards have no disk space for their stores.
    bool lacks_room = false;
    /// The version that each part has confirmed since the last call of `configure`. A retry skips the parts
    /// that have confirmed the newest version, which saves a log entry on each of their shards.
    std::map<std::size_t, std::uint64_t> confirmed = {};
    /// The pause before the last retry.
    Milliseconds pause = {};
  };

  static std::vector<std::size_t> unconfirmed_parts(const Job& job);
  void attempt(Job& job);
  void attempt_ended(QueueId queue, std::uint64_t version);
  static void answer(Job& job, const Error& error);

  ShardRunner& catalog_;
  Context& context_;
  std::map<QueueId, Job> jobs_;
  SteadyTime retry_at_ = SteadyTime::never();
};

}  // namespace peerq::node
