#pragma once
// Builds a shard's log entries. The requests that arrived during the last commit become the next entry.

#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "call/request.hpp"
#include "node/shard/change_guard.hpp"
#include "node/shard/node_view.hpp"
#include "node/shard/replacement_delays.hpp"
#include "node/shard/waiting/receive_waiters.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

/// Recognises a send that a later send of the same client has overtaken (S61).
///
/// After a failover, a client's sends can reach the leader twice, by two routes and with slightly different
/// deadlines. For example, the first route drops send 5 as too late and delivers send 6. The second route
/// then delivers send 5, which is now *overtaken* and must not be stored.
///
/// The leader proposes an overtaken send as a tick (an empty command) that carries the send's session and
/// request number. If the send was applied before, the engine repeats the earlier reply. Otherwise the engine
/// only marks the number as used.
///
/// The fence records the sends that this peer proposes. It learns of older ones from the session's stored
/// replies, which are complete because a leader applies its whole log before it admits requests.
/// **Thread** the shard's strand.
class SendFence {
 public:
  /// Returns true if the request is a send that is already overtaken when it is admitted. The stored replies
  /// are read now, because other calls of the session may rightly pass the send while it waits.
  bool arrives_overtaken(const Request& request, port::QueueMachine& machine) {
    if (request.kind != Kind::send || !request.in_order) return false;
    if (const std::uint64_t known = newest(request); known != 0) return request.origin.sequence < known;
    const std::uint64_t later = machine.later_send(request.origin, request.queue);
    if (later != 0) record_of(request) = later;
    return later != 0;
  }

  /// Records a request that is being proposed. Returns true if the request is an overtaken send, which must
  /// not store its messages.
  bool is_overtaken(const Request& request) {
    if (request.kind != Kind::send || !request.in_order) return false;
    std::uint64_t& newest = record_of(request);
    if (request.origin.sequence < newest) return true;
    newest = request.origin.sequence;
    return false;
  }

  /// Returns the highest request number of the send's session and queue, or 0 if none is known.
  std::uint64_t newest(const Request& send) const {
    if (const auto found = recent_.find(sender_of(send)); found != recent_.end()) return found->second;
    const auto found = older_.find(sender_of(send));
    return found != older_.end() ? found->second : 0;
  }

  /// Call it when the send has found a blocking queue full. If no later send was proposed, the fence forgets
  /// the sender, so that the earlier sends that wait for room do not count as overtaken.
  void withdraw(const Request& send) {
    if (newest(send) == send.origin.sequence) record_of(send) = 0;
  }

  void clear() noexcept {
    recent_.clear();
    older_.clear();
  }

 private:
  using Sender = std::pair<SessionId, QueueId>;

  /// Ended sessions are not removed one by one. Instead, `recent_` replaces `older_` at this size. That is
  /// far more than the entries in flight can hold, so a sender is forgotten only after its sends were
  /// applied.
  static constexpr std::size_t recent_senders_max = 32'768;

  static Sender sender_of(const Request& send) noexcept { return {send.origin.session, send.queue}; }

  std::uint64_t& record_of(const Request& send) {
    if (const auto found = recent_.find(sender_of(send)); found != recent_.end()) return found->second;
    const std::uint64_t known = newest(send);
    if (recent_.size() >= recent_senders_max) older_ = std::exchange(recent_, {});
    return recent_.emplace(sender_of(send), known).first->second;
  }

  /// The highest request number that was proposed, for each session and queue; 0 if it is not known.
  std::map<Sender, std::uint64_t> recent_;
  std::map<Sender, std::uint64_t> older_;
};

/// **Thread** the shard's strand.
class Batcher {
 public:
  /// `guard` is null for a shard of queues.
  Batcher(const ShardServices& services, Replica& replica, const NodeView& view, Intake& intake,
          Ticker& ticker, ReceiveWaiters& receivers, const ChangeGuard* guard)
      : services_(services),
        replica_(replica),
        view_(view),
        intake_(intake),
        ticker_(ticker),
        receivers_(receivers),
        guard_(guard),
        replacements_(replica) {}

  /// Returns whether there is something to propose and the shard may build an entry now.
  PEERQ_INLINE bool may_propose() const { return has_input() && is_ready(); }
  /// Builds and proposes one entry. Returns false if there was nothing to put into the entry.
  bool propose();
  /// Returns the commands of the last entry. A memory shard applies these commands directly, because it does
  /// not encode its entries.
  std::span<const engine::Command> commands() const noexcept { return commands_; }

  SendFence fence;
  /// The size of the requests in the entry that is being built. These requests have left `Pending` and have
  /// not reached the log writer, so the check of free disk space would otherwise miss them.
  Gauge building_bytes;

 private:
  bool has_input() const noexcept { return !intake_.pending.empty() || needs_entry(); }
  /// Returns whether an entry is needed even without a pending request.
  bool needs_entry() const noexcept { return ticker_.wants_tick || receivers_.has_woken(); }
  bool is_ready() const;
  void take_pending(InFlightEntry& entry);
  /// Drops each wish for a window that is of no use, or that some peer cannot read. Returns the entry version
  /// that the other receives need for a turn at each level (S29), or 0.
  std::uint16_t prepare_receives();
  /// Gives the entry the lowest version under which `commands_` and the due timers follow the current rules.
  void choose_version(InFlightEntry& entry);

  ShardServices services_;
  Replica& replica_;
  const NodeView& view_;
  Intake& intake_;
  Ticker& ticker_;
  ReceiveWaiters& receivers_;
  const ChangeGuard* guard_;
  /// The entry that is being built. It is empty outside `propose`, and is a field only so that its memory is
  /// reused.
  InFlightEntry entry_;
  std::vector<engine::Command> commands_;
  TimerConverter timers_;
  ReplacementDelays replacements_;
};

}  // namespace peerq::node
