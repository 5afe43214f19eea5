#pragma once
// Does the shard leader's work when a part of a queue hands partitions over to new parts (S86; see "Spreading
// a live queue" in docs/contributing/sharding.md). The old part is the *parent*, and the new parts are its
// *successors*.
//
// Each handover begins a new *generation* of the queue's layout. The `Configure` command that raises a part's
// generation *seals* the part. After that command, the part stores no send that was routed for an earlier
// generation. The leader *relays* such a send instead: it submits a copy to its own peer's router, which
// divides the copy among the successors. Every attempt of the send thus passes through the parent. Only the
// parent can recognize a duplicate of a send from before the seal, because it has the stored replies and the
// deduplication ids of that time.
//
// Sends are relayed until those deduplication ids have expired. The catalog then records a *mark* for each
// session: the highest sequence number that the session has used at the parents. A send with a number up to
// the mark may be a retry, so it always goes through the parent.
//
// If an operation other than a send would add a message to a group that was handed over, the parent transfers
// the message to the successor (S41).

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
