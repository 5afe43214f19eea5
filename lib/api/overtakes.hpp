#pragma once
// Tells a consumer whether its own process has changed a queue since a receive began, so that the messages
// which it has received ahead might no longer be the next ones (S126).

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "call/request.hpp"

namespace peerq::detail {

/// It takes no lock, so it also works after a fork. Queues may share a row, which only causes a needless
/// release. **Thread** any.
class Overtakes {
 public:
  /// Orders the receives and the changes. It is never 0.
  using Mark = std::uint64_t;

  /// A send reaches the levels up to its priority, and any other change reaches all.
  static constexpr std::size_t level_count = limits::priority_count + 1;

  /// What a request may change. The default stands for nothing.
  struct Change {
    /// 0 if the request does not show which queues it changes.
    QueueId queue = {};
    std::size_t levels = 0;
  };

  static Overtakes& of_process() noexcept;
  static Change change_of(const node::Request& request) noexcept;

  /// Call it before a receive.
  Mark mark() noexcept { return ++last_mark_; }
  void note(Change change) noexcept;
  bool has_reached(QueueId queue, std::size_t level, Mark since) const noexcept {
    return rows_[row_of(queue)][level].load() >= since || rows_[0][level].load() >= since;
  }

 private:
  static constexpr std::size_t queue_rows = 251;

  static std::size_t row_of(QueueId queue) noexcept {
    return queue == QueueId() ? 0 : 1 + queue.value % queue_rows;
  }

  std::atomic<Mark> last_mark_{0};
  /// For each level, `last_mark_` as of the latest change that reached it. Within a row the values never
  /// rise, and only the first change after a new mark writes anything.
  std::array<std::array<std::atomic<Mark>, level_count>, 1 + queue_rows> rows_{};
};

}  // namespace peerq::detail
