#pragma once
// Checks each request that reaches a shard of queues. `Admission` runs all checks that need no log entry, in
// the order that S60 specifies. A request that passes is then proposed, answered from the shard's state, or
// made to wait.

#include <optional>
#include <set>

#include "node/loop/admission/handover.hpp"
#include "node/loop/admission/send_sequencer.hpp"
#include "node/loop/admission/session_keeper.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Admission {
 public:
  Admission(ShardRunner& shard, SessionKeeper& sessions, const SendSequencer& sequencer,
            Handover& handover) noexcept
      : context_(shard.services.context),
        shard_(shard),
        sessions_(sessions),
        sequencer_(sequencer),
        handover_(handover) {}

  void admit(const RequestPointer& request);

 private:
  // Each of these methods returns the request's result if the request ends during admission. It returns
  // nothing if another component has taken the request.
  std::optional<Error> dispatch(const RequestPointer& request);
  std::optional<Error> admit_send(const RequestPointer& request, const engine::QueueConfig& queue);
  std::optional<Error> admit_publish(const RequestPointer& request, const engine::QueueConfig& topic);
  std::optional<Error> admit_receive(const RequestPointer& request);
  std::optional<Error> admit_settle(const RequestPointer& request);
  std::optional<Error> admit_transact(const RequestPointer& request);
  std::optional<Error> admit_command(const RequestPointer& request);
  std::optional<Error> admit_query(const RequestPointer& request);

  Error complete_schedule(CommandRequest& request, engine::PutSchedule& schedule) const;

  Context& context_;
  ShardRunner& shard_;
  SessionKeeper& sessions_;
  const SendSequencer& sequencer_;
  Handover& handover_;
  /// The topics about which `PublishPlan` has already logged a warning (S109).
  std::set<QueueId> warned_topics_;
};

}  // namespace peerq::node
