#pragma once
// Makes the log port asynchronous: gathers writes while a commit is under way, one commit for all shards.
//
// Two sides. The core's (under its token): enqueue, start, take_result. The writer's (one thread at a time,
// the one that `start` appointed): commit. They meet in `result_ready_`.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <iterator>
#include <limits>
#include <optional>
#include <vector>

#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/log.hpp"

namespace peerq::node {

class LogWriter {
 public:
  explicit LogWriter(port::Log& log) noexcept : log_(&log) {}

  // The core's side.

  bool idle() const noexcept { return !busy_; }
  /// Since when a commit is under way; never: none is.
  SteadyTime busy_since() const noexcept { return busy_ ? begun_at_ : SteadyTime::never(); }
  bool has_work() const noexcept { return !queue_.empty(); }
  /// Somebody waits for what is queued.
  bool urgent() const noexcept { return urgent_; }
  void hurry() noexcept { urgent_ = true; }
  /// What the records take that are not on the disk yet.
  std::uint64_t room_needed() const noexcept { return room_needed_; }

  /// What so many bytes take in one piece: storage shares out its pages in halves at most.
  static std::uint64_t room_of(std::uint64_t bytes) noexcept {
    constexpr std::uint64_t page = 4096;
    constexpr std::uint64_t head = 100;
    bytes += head;
    return 2 * bytes <= page ? bytes + bytes / 2 : (bytes + page - 1) / page * page;
  }

  static std::uint64_t bytes_of(const std::vector<port::LogWrite>& writes) noexcept {
    std::uint64_t bytes = 0;
    for (const auto& write : writes) {
      for (const auto& record : write.records) bytes += record.body.size();
    }
    return bytes;
  }

  void enqueue(std::vector<port::LogWrite>&& writes, bool urgent) {
    room_needed_ += room_of(writes);
    for (auto& write : writes) queue_.push_back(std::move(write));
    urgent_ = urgent_ || urgent;
  }
  /// Lets the log forget what is on the disk: before all that waits, for which it may make the room.
  void trim(port::LogWrite&& write) { queue_.insert(queue_.begin() + trims_++, std::move(write)); }

  /// Takes what is queued for the next commit; somebody must call `commit` after this. All of it, but less
  /// after each time that storage had no room for it: what fits is not held up by what does not.
  void start(SteadyTime now) {
    busy_ = true;
    begun_at_ = now;
    const auto count = static_cast<std::ptrdiff_t>(std::min(most_, queue_.size()));
    const auto end = queue_.begin() + count;
    committing_.assign(std::make_move_iterator(queue_.begin()), std::make_move_iterator(end));
    queue_.erase(queue_.begin(), end);
    committing_trims_ = std::min(trims_, count);
    trims_ -= committing_trims_;
    urgent_ = !queue_.empty();  // the rest was due as well
  }

  /// The finished commit's writes and outcome, once; then idle again. Storage that is full keeps the writes:
  /// they are queued again in front, and may be tried again later.
  struct Outcome {
    Result<void> result;
    std::vector<port::LogWrite> writes;
    /// So many of them, the first, are trims.
    std::ptrdiff_t trims = 0;
  };
  std::optional<Outcome> take_outcome() {
    if (!result_ready_.load(std::memory_order_acquire)) return std::nullopt;
    result_ready_.store(false, std::memory_order_relaxed);
    busy_ = false;
    Outcome outcome{std::move(result_), std::move(committing_), committing_trims_};
    committing_.clear();
    if (outcome.result) {
      room_needed_ -= room_of(outcome.writes);
      most_ = std::max(most_, most_ * 2);
    }
    return outcome;
  }
  void requeue(std::vector<port::LogWrite>&& writes) {
    most_ = std::max<std::size_t>(writes.size() / 2, 1);
    const auto from = std::make_move_iterator(writes.begin());
    queue_.insert(queue_.begin() + trims_, from + committing_trims_, std::make_move_iterator(writes.end()));
    queue_.insert(queue_.begin(), from, from + committing_trims_);
    trims_ += committing_trims_;
    urgent_ = true;
  }

  // The writer's side.

  /// Blocks on the disk.
  void commit() {
    result_ = log_->commit(committing_);  // durable: nothing is acknowledged before this returned
    result_ready_.store(true, std::memory_order_release);
  }

 private:
  static std::uint64_t room_of(const std::vector<port::LogWrite>& writes) noexcept {
    std::uint64_t room = 0;
    for (const auto& write : writes) {
      for (const auto& record : write.records) room += room_of(record.body.size());
    }
    return room;
  }

  port::Log* log_;
  bool busy_ = false;
  SteadyTime begun_at_;
  std::vector<port::LogWrite> queue_;
  /// So many of either, the first, are trims.
  std::ptrdiff_t trims_ = 0;
  std::ptrdiff_t committing_trims_ = 0;
  bool urgent_ = false;
  std::uint64_t room_needed_ = 0;
  /// How many writes the next commit takes.
  std::size_t most_ = std::numeric_limits<std::size_t>::max();
  std::vector<port::LogWrite> committing_;
  Result<void> result_;
  std::atomic<bool> result_ready_{false};
};

}  // namespace peerq::node
