#pragma once
// Logs the elections of one shard, so that a pause can be explained afterwards (R48).

#include "node/scheduler/context.hpp"
#include "node/shard/replica.hpp"

namespace peerq::node {

/// A cluster has many shards, so an election is logged only by its winner. The exception is the main store's
/// data shard, whose leader every peer logs. **Thread** the shard's strand.
class ElectionLog {
 public:
  ElectionLog(const Context& context, const Replica& replica) noexcept
      : context_(context), replica_(replica) {}

  /// Records a sign that `leader` leads in `term`, which is this replica's term or a later one. A follower
  /// passes the sender of each AppendEntries, because its group names the former leader even after a vote.
  void note_leader(PeerId leader, Term term);

 private:
  void log(PeerId leader, Term term) const;

  const Context& context_;
  const Replica& replica_;
  /// The last term in which this replica knew a leader, that leader, and its last sign of life in that term.
  Term term_;
  PeerId leader_;
  SteadyTime heard_at_;
};

}  // namespace peerq::node
