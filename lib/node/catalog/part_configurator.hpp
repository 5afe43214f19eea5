#pragma once
// Sends the configuration of a spread queue to the shards of its parts, until all of them have it. Only the
// catalog's leader does; the next one continues with what is not confirmed.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "shard/configure_shard.hpp"

namespace peerq::node {

/// The queue's options with the part's share of the limits (S84). A part that takes no more messages keeps
/// the whole limits.
QueueOptions share_of_limits(const engine::QueueConfig& queue, std::size_t part);

/// The configuration of one part, which has its share of the queue's limits (S80).
engine::Configure part_configuration(const engine::Configure& queue, std::size_t part,
                                     const CatalogView& catalog);

/// **Thread** the catalog's strand.
class PartConfigurator {
 public:
  explicit PartConfigurator(ShardRunner& catalog) noexcept
      : catalog_(catalog), context_(catalog.services.context) {}

  /// `done` may be empty.
  void configure(const engine::Configure& command, OnConfigured done);
  /// Whether a part of the queue may lack its configuration.
  bool is_pending(QueueId queue) const { return jobs_.contains(queue); }
  /// Whether the queue is new, and its parts are expected to have it soon. Until then, a handle would only
  /// get errors.
  bool is_being_created(QueueId queue) const;
  /// Whether the last attempt has failed because a shard of the queue is down.
  bool has_down_shard(QueueId queue) const;
  /// Whether any queue, even a deleted one, waits for a shard that has no space for its store.
  bool awaits_room() const;
  /// The shards that have yet to confirm the queue's configuration, as the detail of an error.
  std::string describe_pending(QueueId queue) const;
  /// Calls `done` when `is_being_created`, which must hold, ends or a part refuses the queue.
  void await_creation(QueueId queue, OnConfigured done);
  void poll();
  SteadyTime next_deadline() const noexcept { return retry_at_; }

 private:
  struct Job {
    /// The newest version.
    engine::Configure command;
    /// It began with the queue's first version, and no part has failed to answer.
    bool is_creation = false;
    /// Those who wait for all parts, and those who wait only while `is_creation` holds.
    std::vector<OnConfigured> waiting = {};
    std::vector<OnConfigured> lookups = {};
    /// The calls of the current attempt that have not ended, and the first error among the others.
    std::size_t open_calls = 0;
    Error error = {};
    bool is_shard_down = false;
    /// The last attempt that has ended failed only because shards have no space for their stores.
    bool lacks_room = false;
    /// The version that each part has confirmed since `configure`. A retry costs those parts no log entry.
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
