#pragma once
// What the processes of one trial were told. It is in shared memory, and a process notes that an outcome is
// uncertain before it calls the node, so the ledger stays true whenever the process is killed.

#include <fmt/format.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "peerq/peerq.hpp"

namespace peerq::progress {

/// The queues of a trial. Messages are sent to all but `dead`, which serves `work` and `interval`.
enum class QueueKind : std::uint8_t { work, fifo, spread, interval, memory, dead };
inline constexpr std::array<std::string_view, 6> queue_names = {"work",     "fifo",   "spread",
                                                                "interval", "memory", "dead"};

class Ledger {
 public:
  enum class Fate : std::uint8_t { uncertain, refused, stored, deleted };
  static constexpr std::size_t capacity = 1 << 19;

  /// Registers a message that is about to be sent, and returns its body. The body begins with its number.
  std::string add(QueueKind queue, std::size_t size);
  bool is_full() const noexcept { return count_ + limits::batch_max > capacity; }
  /// Records the outcome of the send of `body`.
  void sent(std::string_view body, errc outcome);
  /// Checks a delivery against all that is known. Its lease was requested at `asked`, for `length`.
  void delivered(const Delivery& delivery, std::chrono::milliseconds asked, std::chrono::milliseconds length);
  /// Call before anything that may end the message's lease.
  void may_return(std::string_view body) noexcept;
  /// Call before anything that may delete the message, and then `erased` with the outcome.
  void may_erase(std::string_view body) noexcept;
  void erased(std::string_view body, errc outcome) noexcept;
  /// Call before anything that may delete any message of the queue.
  void may_purge(QueueKind queue) noexcept;
  /// Reports the acknowledged messages that were never deleted.
  void check_nothing_is_left();
  std::uint64_t acknowledged() const noexcept { return acknowledged_; }

  /// Records the trial's first violation. It does not allocate.
  template <class... Arguments>
  void violate(fmt::format_string<Arguments...> format, Arguments&&... arguments) {
    if (!violation().empty()) return;
    fmt::format_to_n(violation_.data(), violation_.size() - 1, format, std::forward<Arguments>(arguments)...);
  }
  std::string_view violation() const noexcept { return violation_.data(); }

  /// The call in progress, as a string literal, and when it began. The parent process watches them.
  std::atomic<const char*> call = "start";
  std::atomic<std::chrono::steady_clock::time_point> call_began = {};
  /// The last session that was opened.
  SessionId session = {};
  /// Whether the spread queue has been created or opened since it was last deleted. Until then its creation
  /// may have been interrupted, and its shards may still need space for their directories.
  bool has_spread_queue = false;

 private:
  struct Record {
    std::chrono::milliseconds leased_until;
    std::uint32_t size;
    QueueKind queue;
    Fate fate;
    Fate fate_before_erase;
  };

  /// Null for a body that is not one of the ledger's.
  Record* record_of(std::string_view body) noexcept;
  std::span<Record> records() noexcept { return {records_.data(), count_}; }

  std::array<char, 600> violation_ = {};
  std::uint64_t acknowledged_ = 0;
  std::size_t count_ = 0;
  std::array<Record, capacity> records_;  // not initialized, so that its pages stay untouched
};

}  // namespace peerq::progress
