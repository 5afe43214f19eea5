#pragma once
// Builds a shard's entries: what arrived while the last commit was in progress becomes the next entry.

#include <span>
#include <vector>

#include "shard/change_guard.hpp"
#include "shard/send_fence.hpp"
#include "shard/waiting/receive_waiters.hpp"

namespace peerq::node {

/// **Thread** the strand.
class Batcher {
 public:
  /// `guard` is null for a shard of queues.
  Batcher(const ShardServices& services, Replica& replica, Intake& intake, Ticker& ticker,
          ReceiveWaiters& receivers, const ChangeGuard* guard) noexcept
      : services_(services),
        replica_(replica),
        intake_(intake),
        ticker_(ticker),
        receivers_(receivers),
        guard_(guard) {}

  /// Whether there is something to propose and nothing holds it back.
  bool may_propose() const;
  /// Builds and proposes one entry. False if there turned out to be nothing for it.
  bool propose();
  /// The commands of the last entry. A memory shard applies these, because it encodes nothing.
  std::span<const engine::Command> commands() const noexcept { return commands_; }

  SendFence fence;
  /// Covers the requests of an entry while they are neither pending nor with the log writer.
  Gauge building_bytes;

 private:
  void take_pending(InFlightEntry& entry);

  ShardServices services_;
  Replica& replica_;
  Intake& intake_;
  Ticker& ticker_;
  ReceiveWaiters& receivers_;
  const ChangeGuard* guard_;
  std::vector<engine::Command> commands_;
  TimerConverter timers_;
};

}  // namespace peerq::node
