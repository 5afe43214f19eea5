#pragma once
// The leader's share of handing partitions from one part of a queue to others (S86; docs/internals/
// sharding.md, spreading a live queue).
//
// The `Configure` that raises a part's generation *seals* it. No send that was routed for an earlier
// generation is stored here after that entry. The leader *relays* such a send instead: it submits a copy to
// its own peer's router, which divides it among the successors. This part is the one place where all attempts
// of the send meet the stored replies and the deduplication ids from before the seal.
//
// Sends take this detour until those ids have expired. The catalog then records each session's highest number
// at the parents, and numbers up to this *mark* take the detour for good. Whatever else would add a message
// to a group that was handed over passes it on as a transfer (S41).

#include <map>
#include <optional>

#include "loop/admission/send_sequencer.hpp"

namespace peerq::node {

/// One for each shard of queues. **Thread** the shard's strand.
class Handover {
 public:
  Handover(ShardRunner& shard, SendSequencer& sequencer) noexcept
      : context_(shard.services.context), shard_(shard), sequencer_(sequencer) {}

  /// Proposes the `Configure` of the request, and finishes that when it is applied.
  void configure(const RequestPointer& request);
  /// Whether the request must go to `admit`. `part` is the configuration of its queue, or null.
  bool concerns(const engine::QueueConfig* part, const Request& request) const;
  /// Relays or refuses the request. Returns false if it can be served here nevertheless.
  bool admit(const RequestPointer& request);

  /// The target must be relayed.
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
  /// By `Request::wait_position`.
  std::map<std::uint64_t, Relay> relays_;
  std::uint64_t last_position_ = 0;
};

}  // namespace peerq::node
