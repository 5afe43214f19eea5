#pragma once
// The sending side of a connection. A sender copies its frame into the ring itself, so that nothing is
// handed over to another thread. What does not fit waits here, and goes when the other side has made room.
// No sender waits for another's copy: one at a time is the writer, and also writes what the others
// leave here.

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "peerq/port/transport.hpp"
#include "wire.hpp"

namespace peerq::shm {

class Outbox {
 public:
  /// What the transport's thread has to see to.
  enum News : unsigned {
    nothing = 0,
    failed = 1,           ///< `failure` says why.
    writable = 2,         ///< No more than `unsent_bytes_low` is unsent, after there had been.
    everything_sent = 4,  ///< After `close`.
    unfinished = 8,       ///< The writer has written enough for others: `flush` goes on.
  };

  /// `call` is called when there is news, by any thread, and not under the lock.
  Outbox(const port::ConnectionLimits& limits, UniqueFunction<void()> call)
      : limits_(limits), call_(std::move(call)) {}

  /// As `Connection::send`. **Thread** any.
  Result<void> send(std::span<const SharedBytes> parts);
  /// Sends the frames as one batch. Returns false, and does nothing, if `send` might refuse one of them.
  /// **Thread** any.
  [[nodiscard]] bool try_send_all(std::span<const std::vector<SharedBytes>> frames);
  /// **Thread** any.
  std::size_t unsent_bytes() const noexcept { return unsent_.load(std::memory_order_relaxed); }
  /// Takes no more frames. **Thread** any.
  void close();

  // The transport's thread:

  /// What was sent until now goes now.
  void open(std::shared_ptr<const Wire> wire);
  /// Writes what there is room for. **Returns** whether there was any.
  bool flush();
  /// News since the last call.
  unsigned take_news() noexcept { return told_.exchange(nothing); }
  Error failure();
  /// Drops what is unsent, and tells the other side that this is no accident.
  void end();

 private:
  using Lock = std::unique_lock<std::mutex>;

  /// How far a frame is written, as a place in its pieces: head, parts, padding.
  struct Progress {
    std::size_t piece = 0;
    std::size_t offset = 0;
    /// Bytes that are not written, without the head's.
    std::size_t left = 0;
  };
  struct Frame {
    std::vector<SharedBytes> parts;
    std::size_t size;
    Progress progress;
  };
  enum class Outcome { written, no_room, corrupt };

  // Called by the current writer, without the lock:
  Outcome write(std::span<const SharedBytes> parts, std::size_t size, Progress& progress);
  Outcome write_going(std::size_t& written);
  void publish();

  // Under the lock:
  bool is_within_limits(std::size_t size) const noexcept;
  /// Writes as much as fits unless other frames are ahead, and queues the rest. May unlock.
  template <class Parts>
  void write_or_queue(std::span<Parts> frames, Lock& lock);
  void enqueue(std::deque<Frame>& queue, std::span<const SharedBytes> parts, Progress progress);
  void write_waiting(Lock& lock);
  void fail(Error why);
  /// Unlocks, after a look at what has changed.
  void settle(Lock& lock);

  const port::ConnectionLimits limits_;
  UniqueFunction<void()> call_;
  /// Taken by `take_news`.
  std::atomic<unsigned> told_{nothing};
  std::atomic<std::size_t> unsent_{0};

  std::mutex mutex_;
  // Under the lock:
  std::deque<Frame> waiting_;
  unsigned news_ = nothing;
  Error failure_;
  bool is_closed_ = false;
  bool is_ended_ = false;
  bool was_above_low_ = false;
  /// Somebody writes to the ring. Only who does touches what follows, once it is there.
  bool pen_is_taken_ = false;
  /// What goes before all of `waiting_`, which others can fill meanwhile.
  std::deque<Frame> going_;
  std::size_t unpublished_ = 0;
  std::shared_ptr<const Wire> wire_;
  std::optional<RingWriter> ring_;
};

}  // namespace peerq::shm
