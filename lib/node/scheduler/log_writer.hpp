#pragma once
// The group commit of a store's log. While one commit is in progress, the writer collects the writes of all
// shards for the next commit.

#include <atomic>
#include <cstdint>
#include <limits>
#include <mutex>
#include <vector>

#include "call/service.hpp"
#include "node/scheduler/lifecycle.hpp"
#include "peerq/port/log.hpp"

namespace peerq::node {

/// **Thread** any, but a method that concerns one shard must be called on that shard's strand.
class LogWriter {
 public:
  /// The due time for writes that should be committed immediately, because a request waits for them.
  static constexpr SteadyTime at_once{};

  LogWriter(const Environment& environment, Lifecycle& life, port::Log& log, std::size_t shards)
      : clock_(*environment.clock),
        observer_(*environment.observer),
        life_(life),
        log_(log),
        slots_(shards) {}

  /// Estimates the disk space that a record with a body of `bytes` needs. A record of more than half a page
  /// takes whole pages, and a smaller record counts as one and a half times its size.
  static std::uint64_t room_of(std::uint64_t bytes) noexcept {
    constexpr std::uint64_t page = 4096;
    constexpr std::uint64_t head = 100;
    bytes += head;
    return 2 * bytes <= page ? bytes + bytes / 2 : (bytes + page - 1) / page * page;
  }

  bool idle() const noexcept { return busy_since() == SteadyTime::never(); }
  /// Returns when the commit in progress began, or `never` if no commit is in progress.
  SteadyTime busy_since() const noexcept { return busy_since_.load(); }
  /// Returns a count that rises whenever a commit takes the queued writes.
  std::uint64_t commits_begun() const noexcept { return commits_begun_.load(std::memory_order_relaxed); }
  /// Whether the last commit found the disk full. No new entries are proposed until a commit succeeds.
  bool is_retrying() const noexcept { return is_retrying_.load(std::memory_order_relaxed); }
  /// Returns the disk space of the records that are queued or have just been written. The last measurement of
  /// `StorageMonitor` does not include these records.
  std::uint64_t room_needed() const noexcept { return room_needed_.load(std::memory_order_relaxed); }
  /// Whether the closing store should stop retrying, because too many commits in a row have found no space.
  bool is_hopeless() const;

  // The shards call the following methods.

  /// Queues writes of one shard. A commit starts at `due` or earlier.
  void enqueue(std::vector<port::LogWrite>&& writes, SteadyTime due);
  /// Queues a trim of the log ahead of all other writes, because the trim may free the space that they need.
  void trim(port::LogWrite&& write);
  /// Makes the queued writes due at once.
  void hurry();
  /// Returns true if the shard should build an entry now. Returns false if it should wait for the commit in
  /// progress, and collect more requests for a larger entry. A shard that was told to wait is woken by the
  /// end of that commit, or after `grant_turn`. Its next call then returns true, even if another commit has
  /// begun.
  bool takes_entry(ShardId shard);
  /// Whether the shard has queued records since the last commit took its writes.
  bool has_queued_entry(ShardId shard) const noexcept {
    return slots_[shard.value].last_commit > commits_begun();
  }
  /// Whether a commit with writes or trims of the shard has succeeded since the last call of `take_written`.
  bool has_written(ShardId shard) const noexcept { return slots_[shard.value].has_written.load(); }
  /// Calls `use` with the shard's writes that have become durable, in order. Trims are left out. These writes
  /// still count in `room_needed` until `use` returns.
  void take_written(ShardId shard, UniqueFunction<void(const std::vector<port::LogWrite>&)> use);
  /// Whether any write or trim of the shard is queued, is being committed, or has yet to be collected with
  /// `take_written`.
  bool has_writes_of(ShardId shard) const noexcept { return slots_[shard.value].outstanding > 0; }

  // The scheduler calls the following methods.

  /// Returns when the next commit should start, or `never` if there is no work or a commit is in progress.
  SteadyTime due_at() const noexcept { return life_.has_failed() ? SteadyTime::never() : due_at_.load(); }
  /// Whether the shard waits for the commit in progress, and will therefore get a step when the commit ends.
  bool will_wake(ShardId shard) const noexcept {
    return shard.value < slots_.size() && slots_[shard.value].turn.load() == Turn::awaited && !idle();
  }
  /// Begins a commit if writes are due. If it returns true, exactly one thread must call `commit`.
  bool start(SteadyTime now);
  /// Call this between `start` and `commit`. If `takes_entry` has told the shard to wait, this lets the shard
  /// build its entry now, so that the entry still joins the started commit. Returns whether the shard was
  /// waiting, and therefore needs a step.
  bool grant_turn(ShardId shard) noexcept;
  /// Commits the queued writes, and blocks on the disk. If the disk has no space, the writes are queued again
  /// for a retry, which takes fewer of them. Any other failure stops the node.
  errc commit();
  /// Returns whether the shard needs a step because of the last commit, and resets that flag. **Thread** the
  /// thread that has called `commit`.
  bool take_wake(ShardId shard) noexcept { return slots_[shard.value].wakes.exchange(false); }
  /// Prevents any further commit from starting.
  void halt();

 private:
  enum class Turn : std::uint8_t { none, awaited, granted };
  struct Slot {
    /// `written` has the durable writes that the shard has not yet collected with `take_written`. `committed`
    /// counts those writes, and also the durable trims that the shard has not collected.
    std::vector<port::LogWrite> written;
    std::size_t committed = 0;
    std::atomic<bool> has_written{false};
    std::atomic<bool> wakes{false};
    std::atomic<Turn> turn{Turn::none};
    /// Only the shard's strand uses the next three fields. `taken` is the working buffer of `take_written`,
    /// and is kept here so that its memory is reused.
    std::vector<port::LogWrite> taken;
    /// The number of writes and trims that the shard has queued and not yet collected with `take_written`. It
    /// is at least `committed`.
    std::size_t outstanding = 0;
    /// The value that `commits_begun` reaches when a commit takes the shard's latest records.
    std::uint64_t last_commit = 0;
  };
  /// A list of writes in which the trims come first. `trims` is the number of trims.
  struct Batch {
    std::vector<port::LogWrite> writes;
    std::ptrdiff_t trims = 0;
  };

  void take_queued();
  // The next three methods require that the mutex is held.
  void update_due();
  void hand_back();
  void requeue();

  const port::Clock& clock_;
  Observer& observer_;
  Lifecycle& life_;
  port::Log& log_;
  /// Guards the non-atomic fields, except where noted, and the changes of `due_at_`, `busy_since_` and
  /// `is_retrying_`.
  mutable std::mutex mutex_;
  std::vector<Slot> slots_;
  Batch queued_;
  /// The writes of the commit in progress; empty between commits. Only the committing thread uses them, so it
  /// writes them to the disk without holding the mutex.
  Batch committing_;
  /// The time at which the queued writes are due. While `is_retrying_` is set, `retry_at_` applies instead.
  SteadyTime flush_at_ = SteadyTime::never();
  SteadyTime retry_at_;
  /// The maximum number of writes that the next commit takes.
  std::size_t writes_max_ = std::numeric_limits<std::size_t>::max();
  int failures_while_closing_ = 0;
  bool is_halted_ = false;
  /// The time at which the next commit should start. It is `never` while a commit is in progress, which keeps
  /// a second commit from starting.
  std::atomic<SteadyTime> due_at_{SteadyTime::never()};
  /// The start time of the commit in progress, from a successful `start` to the end of `commit`. It is
  /// `never` at all other times.
  std::atomic<SteadyTime> busy_since_{SteadyTime::never()};
  std::atomic<bool> is_retrying_{false};
  std::atomic<std::uint64_t> room_needed_{0};
  std::atomic<std::uint64_t> commits_begun_{0};
};

}  // namespace peerq::node
