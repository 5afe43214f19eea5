#pragma once
// The sending side of a connection. A sender copies its frame into the ring itself, which avoids a thread
// switch. Data that does not fit is queued until the reader has freed space.
//
// One thread at a time is the writer. Other senders do not wait for it: they queue their frames, and the
// writer copies those too.

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "channel.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::shm {

class Outbox {
 public:
  /// Events for the loop's thread to handle.
  enum Event : unsigned {
    none = 0,
    failed = 1,       ///< `failure` returns the cause.
    writable = 2,     ///< The unsent bytes have fallen back to `unsent_bytes_low`.
    drained = 4,      ///< The queues are empty after `close`.
    needs_flush = 8,  ///< The writer has left queued frames for `flush`.
    needs_trim = 16,  ///< The ring uses enough pages for `trim` to be worth it.
  };

  /// `notify` is called when events become pending, on any thread and without the lock.
  Outbox(const port::ConnectionLimits& limits, UniqueFunction<void()> notify)
      : limits_(limits), notify_(std::move(notify)) {}

  /// As `Connection::send`. **Thread** any.
  Result<void> send(std::span<const SharedBytes> parts);
  /// Sends the frames as one batch. Returns false, and does nothing, if `send` might refuse one of them.
  /// **Thread** any.
  [[nodiscard]] bool try_send_all(std::span<const std::vector<SharedBytes>> frames);
  /// **Thread** any.
  std::size_t unsent_bytes() const noexcept { return unsent_.load(std::memory_order_relaxed); }
  /// Refuses further frames. **Thread** any.
  void close();

  // Only the loop's thread may call the methods below.

  /// Starts writing, beginning with the frames queued so far. Call it at most once, and not after `end`.
  void open(std::shared_ptr<const Channel> channel);
  /// Writes as much queued data as fits. Returns whether it made progress.
  bool flush();
  /// After `needs_trim`, call it periodically until it returns true. It releases the ring's pages once the
  /// reader has read everything, and little was written since the last call.
  bool trim();
  /// Returns and clears the pending events.
  unsigned take_events() noexcept { return pending_events_.exchange(none); }
  Error failure();
  /// Discards the unsent frames and marks the ring as closed, so that the remote side sees an orderly end.
  void end();

 private:
  using Lock = std::unique_lock<std::mutex>;

  /// The write position within a frame, whose pieces are the header, the parts and the padding.
  struct Progress {
    std::size_t piece = 0;
    std::size_t offset = 0;
    /// The bytes still to be written, excluding the header.
    std::size_t left = 0;
  };
  struct Frame {
    std::vector<SharedBytes> parts;
    std::size_t size;
    Progress progress;
  };
  enum class Outcome { written, ring_full, corrupt };

  // Called by the current writer, without the lock:
  Outcome write(std::span<const SharedBytes> parts, std::size_t size, Progress& progress);
  Outcome write_batch(std::size_t& written);
  void publish();

  // Called with the lock held:
  bool is_within_limits(std::size_t size) const noexcept;
  /// Writes as much as fits unless other frames are ahead, and queues the rest. May unlock.
  template <class Parts>
  void write_or_queue(std::span<Parts> frames, Lock& lock);
  void enqueue(std::deque<Frame>& queue, std::span<const SharedBytes> parts, Progress progress);
  void write_queued(Lock& lock);
  void abort_writing(Lock& lock);
  void fail(Error why);
  /// Determines the events that the last change caused, releases the lock, and reports them.
  void unlock_and_notify(Lock& lock);

  const port::ConnectionLimits limits_;
  UniqueFunction<void()> notify_;
  /// The events that were reported and that `take_events` has not returned yet.
  std::atomic<unsigned> pending_events_{none};
  /// The sum of `Progress::left` over both queues, plus what the writer has copied from them since it
  /// released the lock; 0 after `end`. Changed only under the lock.
  std::atomic<std::size_t> unsent_{0};

  std::mutex mutex_;
  // Guarded by `mutex_`.
  std::deque<Frame> waiting_;
  unsigned new_events_ = none;
  Error failure_;
  bool is_closed_ = false;
  /// Implies `is_closed_`.
  bool is_ended_ = false;
  bool was_above_low_ = false;
  /// `needs_trim` was reported, and `trim` has not succeeded since.
  bool awaits_trim_ = false;
  /// The ring's position at the last call of `trim`.
  std::uint64_t written_at_trim_ = 0;
  /// A thread is the writer. Only it may change the fields below, which it does without the lock.
  bool has_writer_ = false;
  /// The frames being written. They precede `waiting_`, and only the first can be partly written.
  std::deque<Frame> writing_;
  /// The bytes in the ring that the reader cannot see yet; 0 whenever there is no writer.
  std::size_t unpublished_ = 0;
  std::shared_ptr<const Channel> channel_;
  /// Set by `open`, and reset when nothing more may be written. Both happen under the lock.
  std::optional<RingWriter> ring_;
};

}  // namespace peerq::shm
