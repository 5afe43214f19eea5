#include "node/scheduler/log_writer.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::node {
namespace {

constexpr auto commit_retry = std::chrono::milliseconds(100);
/// How many commits in a row may find no space before a closing store gives up. Retrying is worthwhile
/// because each retry halves the batch: a smaller batch may fit, and may contain a write that frees space.
constexpr int closing_failures_max = 10;

template <class Measure>
std::uint64_t sum_records(const std::vector<port::LogWrite>& writes, Measure measure) noexcept {
  std::uint64_t sum = 0;
  for (const auto& write : writes) {
    for (const auto& record : write.records) sum += measure(record.body.size());
  }
  return sum;
}

}  // namespace

bool LogWriter::is_hopeless() const {
  const std::lock_guard lock(mutex_);
  return failures_while_closing_ >= closing_failures_max;
}

void LogWriter::update_due() {
  const bool can_start = idle() && !queued_.writes.empty() && !is_halted_;
  due_at_.store(!can_start ? SteadyTime::never() : is_retrying() ? retry_at_ : flush_at_);
}

void LogWriter::enqueue(std::vector<port::LogWrite>&& writes, SteadyTime due) {
  Slot& slot = slots_[writes.front().shard.value];
  slot.outstanding += writes.size();
  if (slot.turn.load() == Turn::granted) slot.turn.store(Turn::none);
  const std::lock_guard lock(mutex_);
  if (!writes.back().records.empty()) slot.last_commit = commits_begun() + 1;
  room_needed_ += sum_records(writes, room_of);
  std::ranges::move(writes, std::back_inserter(queued_.writes));
  flush_at_ = std::min(flush_at_, due);
  update_due();
}

void LogWriter::trim(port::LogWrite&& write) {
  ++slots_[write.shard.value].outstanding;
  const std::lock_guard lock(mutex_);
  queued_.writes.insert(queued_.writes.begin() + queued_.trims++, std::move(write));
  update_due();
}

void LogWriter::hurry() {
  const std::lock_guard lock(mutex_);
  if (!queued_.writes.empty()) flush_at_ = at_once;
  update_due();
}

/// The shard cannot miss its wake-up if the commit ends during this call: either the commit sees
/// `Turn::awaited`, or the second check of `idle` sees that the commit has ended.
bool LogWriter::takes_entry(ShardId shard) {
  if (idle()) return true;
  std::atomic<Turn>& turn = slots_[shard.value].turn;
  if (turn.load() == Turn::none) turn.store(Turn::awaited);
  return idle() || turn.load() == Turn::granted;
}

void LogWriter::take_written(ShardId shard, UniqueFunction<void(const std::vector<port::LogWrite>&)> use) {
  Slot& slot = slots_[shard.value];
  {
    const std::lock_guard lock(mutex_);
    PEERQ_ASSERT(slot.committed <= slot.outstanding);
    slot.taken.swap(slot.written);
    slot.outstanding -= std::exchange(slot.committed, 0);
    slot.has_written.store(false, std::memory_order_relaxed);
  }
  use(slot.taken);
  room_needed_ -= sum_records(slot.taken, room_of);
  slot.taken.clear();
}

bool LogWriter::start(SteadyTime now) {
  const std::lock_guard lock(mutex_);
  if (now < due_at()) return false;
  PEERQ_ASSERT(idle());
  busy_since_.store(now);
  update_due();
  return true;
}

bool LogWriter::grant_turn(ShardId shard) noexcept {
  Turn awaited = Turn::awaited;
  return slots_[shard.value].turn.compare_exchange_strong(awaited, Turn::granted);
}

/// Moves the queued writes to `committing_`. After a commit that found no space, it takes only half as many
/// writes, so that writes that fit are not held up by writes that do not.
void LogWriter::take_queued() {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(!idle() && committing_.writes.empty());
  commits_begun_.fetch_add(1, std::memory_order_relaxed);
  auto& writes = queued_.writes;
  const auto count = static_cast<std::ptrdiff_t>(std::min(writes_max_, writes.size()));
  committing_.writes.assign(std::make_move_iterator(writes.begin()),
                            std::make_move_iterator(writes.begin() + count));
  writes.erase(writes.begin(), writes.begin() + count);
  committing_.trims = std::min(queued_.trims, count);
  queued_.trims -= committing_.trims;
  // If this commit has left writes in the queue, the next commit is due at once.
  flush_at_ = writes.empty() ? SteadyTime::never() : at_once;
}

errc LogWriter::commit() {
  take_queued();
  const Result<void> result =
      log_.commit(committing_.writes);  // durable: nothing is acknowledged before this
  const errc code = result.error().code;
  if (result) {
    observer_.counter("log.commits", 1);
    observer_.counter("log.bytes", sum_records(committing_.writes, [](std::uint64_t size) { return size; }));
  } else if (code != errc::storage_full) {
    life_.fail(observer_, "log", result.error());
  }
  const std::lock_guard lock(mutex_);
  if (result) hand_back();
  if (code == errc::storage_full) requeue();
  committing_.writes.clear();
  const bool was_retrying = is_retrying_.exchange(code == errc::storage_full);
  busy_since_.store(SteadyTime::never());
  for (Slot& slot : slots_) {
    if (slot.turn.load() != Turn::awaited) continue;
    slot.turn.store(Turn::granted);
    slot.wakes.store(true);
  }
  update_due();
  if (was_retrying || !result) life_.wake_all();
  return code;
}

void LogWriter::hand_back() {
  std::ptrdiff_t position = 0;
  for (port::LogWrite& write : committing_.writes) {
    Slot& slot = slots_[write.shard.value];
    if (position++ >= committing_.trims) slot.written.push_back(std::move(write));
    ++slot.committed;
    slot.has_written.store(true);
    slot.wakes.store(true);
  }
  writes_max_ = std::max(writes_max_, writes_max_ * 2);
  failures_while_closing_ = 0;
}

/// Puts the writes of the failed commit back at the front of the queue. Trims stay ahead of all other writes.
void LogWriter::requeue() {
  auto& writes = queued_.writes;
  const auto first = std::make_move_iterator(committing_.writes.begin());
  writes.insert(writes.begin() + queued_.trims, first + committing_.trims,
                std::make_move_iterator(committing_.writes.end()));
  writes.insert(writes.begin(), first, first + committing_.trims);
  queued_.trims += committing_.trims;
  writes_max_ = std::max<std::size_t>(committing_.writes.size() / 2, 1);
  retry_at_ = clock_.steady() + commit_retry;
  failures_while_closing_ = life_.is_closing() ? failures_while_closing_ + 1 : 0;
}

void LogWriter::halt() {
  const std::lock_guard lock(mutex_);
  is_halted_ = true;
  update_due();
}

}  // namespace peerq::node
