#pragma once
// Takes the queues that are being spread through their stages (S86; docs/internals/sharding.md, spreading a
// live queue). Only the catalog's leader does. It keeps nothing that the next leader needs: every round can
// be repeated, and the catalog ignores a step that comes late.
//
// Every new part has one parent and a shard that the queue has not used, so a batch still uses its session
// number once on each shard. A parent's groups only become fewer, so any list of them is a safe one to wait
// for. Groups can be marked as waiting only during `sealing`, so a former driver's late command holds up
// nothing.

#include <cstdint>
#include <map>
#include <memory>

#include "catalog/queue_configurator.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class SpreadDriver {
 public:
  SpreadDriver(ShardRunner& catalog, QueueConfigurator& configurator) noexcept
      : context_(catalog.services.context), catalog_(catalog), configurator_(configurator) {}

  void poll();
  SteadyTime next_deadline() const noexcept;

 private:
  class Round;

  /// What this leader knows of one queue.
  struct Job {
    std::size_t generation = 0;
    SpreadStage stage = SpreadStage::complete;
    SteadyTime stage_seen_at = {};
    /// `never` while a round or a proposal is pending.
    SteadyTime next_at = {};
    Milliseconds pause = {};
    SteadyTime reported_at = {};
    /// By parent: when the deduplication ids that it had after its seal have expired.
    std::map<std::size_t, WallTime> ids_until = {};
    /// A hash of each page of groups that the successors got in the last round.
    std::vector<std::size_t> pages = {};
  };
  using JobPointer = std::shared_ptr<Job>;

  void step(const JobPointer& job, engine::QueueConfig queue);
  void round_ended(const JobPointer& job, const Round& round);
  void propose(const JobPointer& job, const engine::QueueConfig& queue, engine::SpreadProgress progress);

  Context& context_;
  ShardRunner& catalog_;
  QueueConfigurator& configurator_;
  std::map<QueueId, JobPointer> jobs_;
};

}  // namespace peerq::node
