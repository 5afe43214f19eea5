#pragma once
// The checks of a request for a shard of queues that need no log entry, in the order of S60. A request that
// passes is proposed, answered from the state, or left to wait.

#include <optional>

#include "node/routing/send_sequencer.hpp"
#include "node/routing/session_keeper.hpp"

namespace peerq::node {

/// **Thread** the strand.
class Admission {
 public:
  Admission(Context& context, ShardSet& shards, const AccessControl& access, SessionKeeper& sessions,
            const SendSequencer& sequencer) noexcept
      : context_(context), shards_(shards), access_(access), sessions_(sessions), sequencer_(sequencer) {}

  void admit(const RequestPointer& request);

 private:
  // These return the request's result if it ends here.
  std::optional<Error> dispatch(ShardRunner& shard, const RequestPointer& request);
  std::optional<Error> admit_send(ShardRunner& shard, const RequestPointer& request);
  std::optional<Error> admit_settle(ShardRunner& shard, const RequestPointer& request);
  std::optional<Error> admit_transact(ShardRunner& shard, const RequestPointer& request);
  std::optional<Error> admit_command(ShardRunner& shard, const RequestPointer& request);
  std::optional<Error> admit_query(ShardRunner& shard, const RequestPointer& request);

  Error complete_schedule(const Replica& replica, CommandRequest& request,
                          engine::PutSchedule& schedule) const;
  void identify_by_content(const engine::QueueConfig& queue, Outgoing& sent) const;

  Context& context_;
  ShardSet& shards_;
  const AccessControl& access_;
  SessionKeeper& sessions_;
  const SendSequencer& sequencer_;
};

}  // namespace peerq::node
