#pragma once
// Does the shard leader's work when a part of a queue hands partitions over to new parts (S86; see "Spreading
// a live queue" in docs/contributing/sharding.md). The old part is the *parent*, and the new parts are its
// *successors*.
//
// Each handover begins a new *generation* of the queue's layout. The `Configure` command that raises the
// parent's generation *seals* the parent. A sealed parent stores no send that was routed for an earlier
// generation. Its leader *relays* such a send instead: it submits a copy to its own peer's router, which
// divides the copy's messages among the successors.
//
// For a while after the seal, routers deliberately keep using the old route, so that every send passes
// through the parent. A send may repeat one from before the seal, and only the parent has the stored replies
// and the deduplication ids to recognize the repeat.
//
// Once those deduplication ids have expired, routers send directly to the successors. A retry of an older
// send must still go through the parent, however. The catalog therefore records a *mark* for each session:
// the highest sequence number that the session has used at any of the queue's parents. A send whose number is
// not above the mark may be a retry, so it always goes through the parent.
//
// A message can also join a group without a send, for example through a kick or a redrive. If the parent has
// handed over that group's partition, it transfers the message to the successor (S41).

#include <map>
#include <optional>

#include "node/loop/admission/send_sequencer.hpp"

namespace peerq::node {

/// Each shard of queues has one `Handover`. **Thread** the shard's strand.
class Handover {
 public:
  Handover(ShardRunner& shard, SendSequencer& sequencer) noexcept
      : context_(shard.services.context), shard_(shard), sequencer_(sequencer) {}

  /// Proposes the request's `Configure` command, and finishes the request when the command is applied.
  void configure(const RequestPointer& request);
  /// Returns whether the request was routed for an earlier generation, and so must go to `admit`. `part` is
  /// the configuration of the request's queue, or null.
  bool concerns(const engine::QueueConfig* part, const Request& request) const;
  /// Relays or refuses the request, and returns true. Returns false if this part can still serve the request.
  bool admit(const RequestPointer& request);

  /// Passes the cancellation on to the copy of a relayed request. The target must be in `Stage::relayed`.
  void cancel(const Cancellation& cancellation);
  /// Finishes the relayed requests without waiting for their copies.
  void end_all();

 private:
  void end_seal(QueueId part);
  Error check_transaction(const TransactRequest& transact) const;
  bool knows_handover(QueueId part) const;
  void relay_send(const std::shared_ptr<SendRequest>& send);
  void relay_receive(const std::shared_ptr<ReceiveRequest>& receive);
  void relay(const RequestPointer& request, const RequestPointer& copy);
  void relayed(const RequestPointer& request, Request& copy);

  Context& context_;
  ShardRunner& shard_;
  SendSequencer& sequencer_;
  struct Relay {
    RequestPointer request;
    RequestPointer copy;
  };
  /// The requests that are being relayed, by their `Request::wait_position`.
  std::map<std::uint64_t, Relay> relays_;
  std::uint64_t last_position_ = 0;
};

}  // namespace peerq::node
