#pragma once
// Gives consumers priority over producers while the shard is too busy to keep up with both.
//
// A backlog that outgrows memory is written to the tables, read back and erased, which slows down both sides.
// So while consumers take large batches from a backlog and ask for more at once, the completions of
// that queue's sends wait for their deliveries. The sends themselves are applied as usual and in order.
//
// Nothing waits while few sends are outstanding, or for consumers that pause or are far slower than the
// producers. **Source** docs/operations.md, consumers come first.

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>

#include "call/completion.hpp"
#include "peerq/port/clock.hpp"

namespace peerq::node {

/// **Thread** the strand.
class SendPacer {
 public:
  /// A delivery of at least `batch_min` messages that leaves at least `backlog_min` can start the pacing.
  static constexpr std::uint64_t batch_min = 32;
  static constexpr std::uint64_t backlog_min = 1'024;
  /// Sends wait only if there are more than `held_min`, and with at most `held_batches_max` times as many
  /// messages as the last delivery had.
  static constexpr std::size_t held_min = 64;
  static constexpr std::uint64_t held_batches_max = 4;
  /// How soon the next receive must follow a delivery. A remote consumer also needs time for the network.
  static constexpr auto patience = std::chrono::milliseconds(1);
  static constexpr auto remote_patience = std::chrono::milliseconds(3);
  /// No send waits longer.
  static constexpr auto held_time_max = std::chrono::milliseconds(20);

  explicit SendPacer(const port::Clock& clock) noexcept : clock_(clock) {}

  /// A receive from the queue has arrived.
  void note_receive(QueueId queue, SteadyTime now);
  /// A receive got `messages` and left `backlog` deliverable.
  ///
  /// Sends complete with the delivery to a local consumer, whose next receive then shares a commit with the
  /// next sends. A remote consumer would miss that commit and wait behind it, so they complete when it is
  /// back.
  void note_delivery(QueueId queue, std::uint64_t messages, std::uint64_t backlog, bool is_remote = false);

  /// Ends the step that began at `now`: takes the requests that it has `finished`, and appends to `done`
  /// those that may complete. The sends of a queue keep their order.
  void end_step(SteadyTime now, Done& finished, Done& done);
  /// Appends all waiting completions to `done`, and stops pacing.
  void release_all(Done& done);
  /// When `end_step` must run at the latest.
  SteadyTime next_deadline() const noexcept;

 private:
  struct Held {
    RequestPointer send;
    SteadyTime until;
  };
  struct Pace {
    /// When the pacing ends. After a delivery it is `never()`, until `end_step` sets it `patience` ahead.
    SteadyTime until = SteadyTime::never();
    /// No receive has arrived since the last delivery.
    bool awaits_receive = true;
    /// A consumer has come back in time.
    bool is_active = false;
    /// The last delivery went to a remote consumer, and had `batch` messages.
    bool is_remote = false;
    std::uint64_t batch = 0;
    /// How many more messages' sends may complete now, and in addition after the next receive.
    std::uint64_t credit = 0;
    std::uint64_t earned = 0;
    /// Finished sends, oldest first, and the number of their messages.
    std::deque<Held> held;
    std::uint64_t held_messages = 0;
  };

  static void grant_credit(Pace& pace);
  static void release_oldest(Pace& pace, Done& done);

  const port::Clock& clock_;
  std::map<QueueId, Pace> paces_;
};

}  // namespace peerq::node
