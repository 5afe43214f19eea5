#pragma once
// Moves messages between shards (S41). What a shard has set aside is proposed to the target as `Arrive`, and
// the answer to the source as `Moved`. Both can be repeated, so a crash in between does no harm.
//
// Each shard has one batch of one chain in flight, and the chains take turns. The messages of a stopped
// redrive return only after the target has said that it does not have them: after a crash it might.

#include <optional>
#include <set>
#include <vector>

#include "catalog/placement.hpp"
#include "shard/move_chains.hpp"

namespace peerq::node {

/// **Thread** the strand.
class MessageMover {
 public:
  MessageMover(const ShardServices& services, ShardSet& shards, const Placement& placement)
      : services_(services), shards_(shards), placement_(placement), sources_(shards.size()) {}

  /// These queues have set messages aside.
  void note(ShardId shard, const std::vector<QueueId>& queues);
  /// Finds the messages that were set aside before this peer served their shards.
  void resume();
  /// This peer no longer serves the shard.
  void reset(ShardId shard) { sources_[shard.value] = {}; }
  void poll();
  SteadyTime next_deadline() const;

 private:
  using Messages = std::vector<engine::MovingMessage>;

  struct Source {
    /// Queues whose chains have to be listed.
    std::set<QueueId> queues;
    MoveChains chains;
    /// The next batch. It is offered to `target` once the source's entry `held_until` is durable.
    Messages held;
    ShardId target;
    LogIndex held_until;
    /// How many messages of the offered batch have not ended.
    std::size_t in_flight = 0;
    /// Set if the batch is the first message of a stopped redrive: if it is refused, these return with it.
    std::optional<Messages> returning;

    bool idle() const noexcept { return in_flight == 0 && held.empty(); }
  };

  void prepare(ShardRunner& shard, MoveChain chain);
  bool takes_moves(const Replica& target) const;
  void fetch_and_offer(ShardRunner& shard);
  void offer(ShardRunner& shard, ShardRunner& target, const Messages& messages);
  void answered(ShardRunner& shard, const engine::MovingRow::Key& key, const CommandRequest& arrive);
  void refuse(ShardRunner& shard, const Messages& messages, errc code);
  void confirm(ShardRunner& shard, const engine::MovingRow::Key& key, errc code);
  void retry(const ShardRunner& shard, const engine::MovingRow::Key& key);
  void ended(const ShardRunner& shard);
  Source& source_of(const ShardRunner& shard) { return sources_[shard.replica.id.value]; }

  ShardServices services_;
  ShardSet& shards_;
  const Placement& placement_;
  /// By shard id.
  std::vector<Source> sources_;
  /// False only if no source has anything to move, which spares most steps a look at each.
  bool is_active_ = false;
};

}  // namespace peerq::node
