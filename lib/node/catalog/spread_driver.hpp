#pragma once
// Takes each queue that is being spread from one stage to the next (S86; docs/contributing/sharding.md,
// "Spreading a live queue"). A *parent* is an old part that hands partitions over to new parts, its
// *successors*. A parent is *sealed* once it stops storing the sends for those partitions. To keep a message
// group in order, a successor must not deliver the group's messages while the parent still has older ones.
// The driver therefore works in *rounds*: in each, it asks the parents which groups they still have, and
// tells the successors.
//
// Only the catalog's leader runs the driver. The next leader needs none of the driver's state, because every
// round can be repeated, and the catalog ignores an `AdvanceSpreading` command that arrives late.
//
// Three properties make the handover safe:
// - Every new part has one parent, and lies on a shard that the queue has not used before. This matters when
//   a batch of sends is split into one piece for each part. All pieces carry the batch's session and sequence
//   number, so a shard that got two of them would take the second for a retry of the first.
// - A sealed parent never gains a group. Even an outdated list of its groups therefore includes every group
//   that a successor must wait for.
// - A successor can be told to hold a group back only during the stage `sealing`. After that, groups are only
//   released, so a late command from a former leader's driver cannot block a group.

#include <cstdint>
#include <map>
#include <memory>

#include "node/catalog/queue_configurator.hpp"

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

  /// The state that this leader keeps for one queue that is being spread.
  struct Job {
    std::size_t generation = 0;
    SpreadStage stage = SpreadStage::complete;
    SteadyTime stage_seen_at = {};
    /// The time at which `step` is next called for the queue. It is `never` while a round or a proposal is
    /// pending.
    SteadyTime next_at = {};
    Milliseconds pause = {};
    SteadyTime reported_at = {};
    /// For each parent: the time by which all deduplication ids that it had when it was sealed have expired.
    std::map<std::size_t, WallTime> ids_until = {};
    /// A round reads each parent's list of groups in pages. This field holds a hash of each page that the
    /// successors got in the last round, so that an unchanged page is not resent.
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
