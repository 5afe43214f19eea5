#pragma once
// Keeps sends in order across a change of leader (S61).
//
// While another peer is the leader, this peer's *forwarder* (`Forwarder`) passes requests on to that leader.
// If this peer then becomes the leader, the forwarder *returns* the requests that are still unanswered: it
// submits them to the local shard again.
//
// The sequencer holds a new send if it could overtake an older one. That is possible in these cases:
// - This peer has been elected, but cannot serve until it has applied its whole log. If it refused a send
//   meanwhile, the retry of that send could arrive after newer sends.
// - This peer has just become the leader, and the forwarder has not yet returned all older sends.
// - The forwarder has returned a send that cannot proceed yet. The send uses the forwarder's session, and
//   waits until that session is open in the target shard. A newer send without a session would not wait.
// - This peer leads the data shard but not the catalog. A logged-in user's send needs both, so this peer
//   would forward it. The send could then overtake older sends that are still in flight in the data shard.
// - A part of a queue is being *sealed*, that is, it is handing partitions over to new parts (S86; see
//   `Handover`). Afterwards the old part *relays* sends: it passes them on to the new parts. This case also
//   applies to a single node.
// - This peer has stepped down, and older sends are unfinished. A send that this peer proposed may yet have
//   to be resent, and a send that it relayed may still be in flight.
// Each case ends by itself, at the latest when the deadlines of the older sends pass. A settlement waits
// behind the sends that are held.
//
// The sequencer has a second use, for `interval` and `memory` queues: it holds a request until this peer's
// replica of the catalog knows the request's queue and user (S82).

#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "call/reorder_buffer.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// Each shard has one sequencer.
class SendSequencer {
 public:
  SendSequencer(const ShardRunner& shard, const ForwardQueue& forwards);

  /// Returns whether this peer is the active leader. Only the data shard's sequencer tracks this.
  /// **Thread** any. All other methods run on the shard's strand.
  bool is_active_leader() const noexcept { return is_active_leader_.load(std::memory_order_relaxed); }

  /// If the arriving request is a send or settlement that must not proceed now, holds or refuses it and
  /// returns true.
  bool intercept(const RequestPointer& request) {
    // A shard that is not replicated never changes its leader, so only a seal makes its sends wait.
    return (shard_.replica.group != nullptr || pauses_ != 0) && hold_or_refuse(request);
  }
  /// Returns whether the request could overtake an older request if it proceeded now.
  bool must_wait(const Request& request);
  /// Holds the request. Refuses a new send instead if the waiting sends have reached `max_waiting_bytes`.
  void hold(const RequestPointer& request);
  void cancel(const RequestPointer& request);
  /// Checks that there is room for one more waiting send. The sends that are already pending, blocked or held
  /// must total less than `max_waiting_bytes`. **Errors** limit_exceeded.
  Error check_waiting(const Request& send) const;

  /// Returns whether a call is held here that must finish before the node closes (`is_owed_at_close`). Also
  /// returns true while sends are being relayed or are coming back from the forwarder, because they may
  /// include such a call.
  bool holds_owed_call() const {
    return own_.holds_owed_call() || early_.holds_owed_call() || relayed_ != 0 || returns_awaited_ > 0;
  }
  bool holds_any() const noexcept { return !own_.empty() || !forwarded_.empty() || !early_.empty(); }
  bool can_release();
  /// Removes and returns the held requests that may proceed, oldest first.
  std::vector<RequestPointer> take_released();
  /// Ends the held requests whose deadline has passed. Returns how many it examined.
  std::size_t expire();
  void end_all(const Error& error);

  /// Holds all sends until each call of `pause` has been matched by a call of `resume`.
  void pause() noexcept { ++pauses_; }
  void resume() noexcept;
  /// These two methods record the start and the end of a send's relay to other parts. Call them only for
  /// sends of this peer's own callers, and not for sends that another peer forwarded.
  void note_relayed() noexcept { ++relayed_; }
  void note_relay_ended() noexcept;

  /// These two methods record the start and the end of a *detour*: a time in which the request waits for its
  /// session to open, or is being relayed. They count only the sends that the forwarder has returned.
  void note_detour(const Request& request) noexcept { returned_on_detour_ += is_returned(request) ? 1 : 0; }
  void note_detour_ended(const Request& request) noexcept;

  /// Records that a shard has applied an entry. That entry may have added the queue or the user that a held
  /// request waits for, so the request is dispatched again.
  void note_progress() noexcept { has_progressed_ = true; }
  /// Records that this peer is no longer the shard's active leader.
  void stepped_down() { has_undecided_ = forwards_.has_forwarder() && find_undecided(); }
  /// Tells the forwarder if the leader has changed. Only the data shard calls this.
  void announce_leader();

 private:
  /// Returns whether the send has come back from this peer's forwarder. The forwarder uses a client, which
  /// sets `in_order` on each send. The sends of remote clients have that flag too, but they arrive over a
  /// connection and so have a call number. A direct send of a directory's host has none, and counts as
  /// returned, which only holds later sends a little longer.
  static bool is_returned(const Request& send) noexcept { return send.in_order && send.call_number == 0; }

  /// The state that the forwarder depends on. Whenever it changes, the sequencer sends the forwarder a
  /// `LeaderChange` message.
  struct Announcement {
    PeerId leader;
    bool is_here = false;
    /// Whether the catalog's strand has seen that this peer serves both the catalog and the data shard. Until
    /// then, that strand keeps forwarding requests. A change of this flag must therefore cause another
    /// `LeaderChange`, so that the forwarder returns those late requests too.
    bool is_known_to_catalog = false;
    std::uint64_t catalog_activations = 0;
    /// When the members change, the leader's address may have changed too.
    std::uint64_t members_version = 0;

    friend bool operator==(const Announcement&, const Announcement&) = default;
  };

  bool hold_or_refuse(const RequestPointer& request);
  ReorderBuffer& buffer_of(const Request& request) noexcept;
  std::array<ReorderBuffer*, 3> buffers() noexcept { return {&own_, &forwarded_, &early_}; }
  bool is_closed(const ReorderBuffer& buffer) const;
  bool can_release(const ReorderBuffer& buffer);
  void note_sends_returned() noexcept;
  bool find_undecided() const;

  Context& context_;
  const ShardRunner& shard_;
  const ForwardQueue& forwards_;
  /// The held requests.
  /// - `own_` has the sends of this peer's own callers.
  /// - `forwarded_` has the sends that other peers forwarded. If such a send is refused, its peer resends it.
  /// - `early_` has all held requests if the shard is not replicated.
  ///
  /// A request in `Stage::held` is in the buffer that `buffer_of` returns, and its `arrival` is not 0.
  ReorderBuffer own_;
  ReorderBuffer forwarded_;
  ReorderBuffer early_;
  /// Whether an entry was applied, or a pause has ended, since `early_` was last released.
  bool has_progressed_ = false;
  /// Whether any send that this peer proposed before it stepped down has no outcome yet. Such a send may have
  /// to be resent.
  bool has_undecided_ = false;
  /// The number of seals in progress. Each `pause` is followed by at most one `resume`.
  int pauses_ = 0;
  /// The number of sends of this peer's own callers that are in `Stage::relayed`. A shard that shuts down
  /// ends those sends without lowering this count.
  std::size_t relayed_ = 0;
  /// The number of sends in `Stage::unopened` or `Stage::relayed` for which `is_returned` is true. The result
  /// of `is_returned` must not change while a send is in those stages. Nothing is released from `own_` until
  /// this count is 0.
  std::size_t returned_on_detour_ = 0;
  std::optional<Announcement> announced_;
  /// When a `LeaderChange` message names this peer as the leader, the forwarder returns its unanswered sends
  /// to the shard's mailbox. It then calls `LeaderChange::done`, which posts a confirmation to the same
  /// mailbox. This field counts the confirmations that have not arrived yet.
  int returns_awaited_ = 0;
  std::atomic<bool> is_active_leader_{false};
};

}  // namespace peerq::node
