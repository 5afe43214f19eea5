#pragma once
// The group commit: collects the writes of all shards while a commit is in progress, for the next commit.
//
// The strand calls everything but `commit`. After `start`, exactly one thread calls `commit`. The two sides
// meet in `result_ready_`.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <iterator>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "peerq/base/time.hpp"
#include "peerq/port/log.hpp"

namespace peerq::node {

class LogWriter {
 public:
  /// A finished commit. The first `trims` of its writes are trims.
  struct Outcome {
    Result<void> result;
    std::vector<port::LogWrite> writes;
    std::ptrdiff_t trims = 0;
  };

  explicit LogWriter(port::Log& log) noexcept : log_(&log) {}

  bool idle() const noexcept { return busy_since_ == SteadyTime::never(); }
  /// When the commit in progress began; never if there is none.
  SteadyTime busy_since() const noexcept { return busy_since_; }
  bool has_work() const noexcept { return !queue_.empty(); }
  /// Whether somebody waits for the queued writes.
  bool urgent() const noexcept { return urgent_; }
  void hurry() noexcept { urgent_ = true; }
  /// Writes that are not urgent start at `at`, unless a time is set already.
  void flush_by(SteadyTime at) noexcept {
    if (flush_by_ == SteadyTime::never()) flush_by_ = at;
  }
  /// The last commit found the disk full. No new entries are proposed until one succeeds.
  bool is_retrying() const noexcept { return retry_at_ != SteadyTime::never(); }
  /// When the next commit should start, if there is work.
  SteadyTime due_at() const noexcept {
    return is_retrying() ? retry_at_ : urgent_ ? SteadyTime() : flush_by_;
  }
  /// The disk space that the records not yet written will take.
  std::uint64_t room_needed() const noexcept { return room_needed_; }

  /// The disk space of one record. At most two records share a page.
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

  /// Queues a trim ahead of all other writes, for which it may free the space.
  void trim(port::LogWrite&& write) { queue_.insert(queue_.begin() + trims_++, std::move(write)); }

  /// Takes the queued writes for the next commit. After a commit that found no space it takes half as many,
  /// so that writes that fit are not held up by those that do not.
  void start(SteadyTime now) {
    busy_since_ = now;
    flush_by_ = SteadyTime::never();
    const auto count = static_cast<std::ptrdiff_t>(std::min(writes_max_, queue_.size()));
    const auto end = queue_.begin() + count;
    committing_.writes.assign(std::make_move_iterator(queue_.begin()), std::make_move_iterator(end));
    queue_.erase(queue_.begin(), end);
    committing_.trims = std::min(trims_, count);
    trims_ -= committing_.trims;
    urgent_ = !queue_.empty();  // the rest was due as well
  }

  /// Blocks on the disk.
  void commit() {
    committing_.result = log_->commit(committing_.writes);  // durable: nothing is acknowledged before this
    result_ready_.store(true, std::memory_order_release);
  }

  /// Returns a finished commit once. The writer is idle afterwards.
  std::optional<Outcome> take_outcome() {
    if (!result_ready_.load(std::memory_order_acquire)) return std::nullopt;
    result_ready_.store(false, std::memory_order_relaxed);
    busy_since_ = SteadyTime::never();
    if (committing_.result) {
      room_needed_ -= room_of(committing_.writes);
      writes_max_ = std::max(writes_max_, writes_max_ * 2);
      retry_at_ = SteadyTime::never();
    }
    return std::exchange(committing_, {});
  }

  /// Puts the writes of a commit that found no space back at the front, to be retried at `retry_at`.
  void requeue(Outcome&& failed, SteadyTime retry_at) {
    writes_max_ = std::max<std::size_t>(failed.writes.size() / 2, 1);
    const auto first = std::make_move_iterator(failed.writes.begin());
    queue_.insert(queue_.begin() + trims_, first + failed.trims,
                  std::make_move_iterator(failed.writes.end()));
    queue_.insert(queue_.begin(), first, first + failed.trims);
    trims_ += failed.trims;
    urgent_ = true;
    retry_at_ = retry_at;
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
  /// The first `trims_` of them are trims.
  std::vector<port::LogWrite> queue_;
  std::ptrdiff_t trims_ = 0;
  bool urgent_ = false;
  SteadyTime flush_by_ = SteadyTime::never();
  SteadyTime retry_at_ = SteadyTime::never();
  std::uint64_t room_needed_ = 0;
  /// The most writes that the next commit takes.
  std::size_t writes_max_ = std::numeric_limits<std::size_t>::max();

  SteadyTime busy_since_ = SteadyTime::never();
  /// Belongs to the committing thread from `start` until `result_ready_`.
  Outcome committing_;
  std::atomic<bool> result_ready_{false};
};

}  // namespace peerq::node
