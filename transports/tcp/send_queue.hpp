#pragma once
// The unsent frames of a connection, and which thread writes them.
//
// One thread at a time is the writer. A sender that finds no writer takes the role, and passes it to the
// loop's thread unless one write is enough. So a lone frame is written by its sender at once, and frames that
// arrive during a write go out together.

#include <array>
#include <atomic>
#include <chrono>
#include <mutex>
#include <span>
#include <vector>

#include "frame_queue.hpp"
#include "peerq/port/transport.hpp"
#include "stream.hpp"

namespace peerq::tcp {

/// Does no I/O, and calls nothing under its lock. **Thread** any, except for the writer's methods.
class SendQueue {
 public:
  /// What the caller of `push` has to do.
  enum class Action {
    none,           ///< The current or next writer takes the frame.
    write_now,      ///< It is the writer: write once, then call `end_direct_write`.
    write_on_loop,  ///< Pass the writer's role to the loop's thread.
    refuse,         ///< The frame was not queued, because the queue accepts no more.
    overflow,       ///< The frame was not queued, because too much is unsent. End the connection.
  };

  /// The state after a write on the loop's thread.
  struct Progress {
    /// The unsent bytes have fallen back to `unsent_bytes_low`.
    bool is_writable_again = false;
    /// Nothing is left to write, and the writer's role is free.
    bool is_idle = false;
    /// `close` was called. Set only if `outgoing` was written completely.
    bool is_closing = false;
  };

  explicit SendQueue(const port::ConnectionLimits& limits) noexcept : limits_(limits) {}

  std::size_t unsent_bytes() const noexcept { return unsent_bytes_.load(std::memory_order_relaxed); }
  /// Queues one frame.
  Action push(std::span<const SharedBytes> parts);
  /// Queues all of the frames or none.
  Action push_all(std::span<const std::vector<SharedBytes>> frames);
  /// Allows writing, and makes the caller the writer.
  void open();
  /// Makes the caller the writer, and returns true, if there is none.
  bool try_become_writer();
  /// Accepts no more frames. Returns false if that was so already.
  bool close();
  /// Ends the queue, and returns the unsent frames for the caller to destroy.
  std::array<FrameQueue, 2> discard();

  // The writer's methods. `step` is the result of writing `outgoing`.

  FrameQueue& outgoing() noexcept { return outgoing_; }
  /// Returns whether the writer's role passes to the loop's thread.
  bool end_direct_write(const IoResult& step);
  /// Refills `outgoing` if it has become empty.
  Progress end_loop_write(const IoResult& step);

 private:
  template <class Frames>
  Action push_frames(const Frames& frames);

  const port::ConnectionLimits limits_;
  /// The payload in both queues, plus what the writer has written and not yet reported; 0 after `discard`.
  /// Changed only under the lock.
  std::atomic<std::size_t> unsent_bytes_{0};
  /// The frames being written. They belong to the writer and precede `incoming_`. Empty if there is no
  /// writer.
  FrameQueue outgoing_;

  /// Guards the fields below.
  std::mutex mutex_;
  /// Holds only complete frames.
  FrameQueue incoming_;
  bool is_open_ = false;
  /// A thread has the writer's role, or the role is being passed to the loop. Implies `is_open_`.
  bool has_writer_ = false;
  /// The writer is a sender, not the loop. Implies `has_writer_`.
  bool is_direct_ = false;
  /// Set by `close`, `discard` and an overflow.
  bool refuses_frames_ = false;
  bool is_closing_ = false;
  /// The unsent bytes have exceeded `unsent_bytes_low`, and their return has not been reported.
  bool was_above_low_ = false;
  bool is_discarded_ = false;
  /// When the last writer ran out of frames.
  std::chrono::steady_clock::time_point last_write_{};
};

}  // namespace peerq::tcp
