#include "host/scheduler.hpp"

#include <algorithm>
#include <utility>

#include "call/certain_task.hpp"

namespace peerq::node {
namespace {

/// Beyond one step per strand, a round has at most this many, so that a caller does not work for others for
/// long. The core lane continues.
constexpr std::size_t extra_steps_max = 4;
/// How many commits in a row a blocked caller makes while its own request is not finished.
constexpr int caller_commits_max = 4;
/// See `Scheduler::submit`.
constexpr std::size_t deferred_send_bytes_max = std::size_t{16} << 10;
constexpr std::uint32_t sends_per_step = 16;

}  // namespace

void Scheduler::add(Strand& strand, std::optional<ShardId> shard) {
  strands_.push_back(&strand);
  if (shard) shards_.emplace_back(*shard, &strand);
}

void Scheduler::hold_all() {
  for (Strand* strand : strands_) strand->arrivals_.fetch_add(1);
}

void Scheduler::start() {
  Round round;
  for (Strand* strand : strands_) round.add({.strand = strand, .is_held = true});
  for (Strand* strand : strands_) strand->deliver(round);
  if (finish(Runner::lane, round)) post_commit();
}

void Scheduler::poke(std::span<Strand* const> strands) {
  Round round;
  for (Strand* strand : strands) take_turn(Runner::submitter, round, {strand});
  if (finish(Runner::submitter, round)) post_commit();
}

void Scheduler::poke_on_lane(std::span<Strand* const> strands) {
  for (Strand* strand : strands) run(Runner::poster, {strand}, nullptr);
}

/// A step costs more than admitting a small send, and cannot propose it before its shard is woken, so only
/// every few sends cause one. No deadline is missed, because the strand's timer causes a step too.
void Scheduler::submit(Strand& strand, RequestPointer request) {
  const auto* send = request->as<SendRequest>();
  const bool is_small = send != nullptr && send->payload_bytes <= deferred_send_bytes_max;
  const ShardId shard = request->shard;
  const SteadyTime deadline = request->deadline;
  strand.mailbox_.push(std::move(request));
  // The request is in the mailbox before these are read, so the step that they announce finds it.
  const bool may_defer = is_small && executor_.callers_may_run() && writer_.will_wake(shard) &&
                         strand.due_at_.load() <= deadline && !life_.is_closing();
  if (!may_defer || strand.deferred_.fetch_add(1, std::memory_order_relaxed) % sends_per_step == 0)
    poke(strand);
}

void Scheduler::begin_call(Strand& strand, const RequestPointer& request) {
  request->holds_caller = true;
  strand.mailbox_.push(request);
  run(Runner::caller, {&strand}, request.get());
}

void Scheduler::call(Strand& strand, const RequestPointer& request) {
  begin_call(strand, request);
  await_end(executor_, *request, [&] { run(Runner::caller, {&strand}, request.get()); });
}

void Scheduler::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    executor_.wait(word, 0, SteadyTime::never());
    // If the executor was stopped, this ends every request.
    if (word.load(std::memory_order_acquire) == 0) run(Runner::caller, {strands_.front()}, nullptr);
  }
}

void Scheduler::begin_closing() {
  life_.closing.store(true);
  life_.wake_all();
  poke(*strands_.back());
}

bool Scheduler::await_closed(SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    run(Runner::caller, {strands_.back()}, nullptr);
    if (life_.closed.load(std::memory_order_acquire)) return true;
    if (clock_.steady() >= deadline) return false;
    executor_.wait(progress_, seen, deadline);
  }
}

void Scheduler::note_progress() {
  if (!life_.is_closing()) return;
  progress_.fetch_add(1, std::memory_order_release);
  executor_.wake(progress_);
}

bool Scheduler::holds_all() const noexcept {
  return std::all_of(strands_.begin(), strands_.end() - 1,
                     [](const Strand* strand) { return strand->is_surrendered_.load(); });
}

void Scheduler::step_all(Round& round) {
  std::for_each(strands_.begin(), strands_.end() - 1, [&round](Strand* strand) { strand->step(round); });
}

/// `own`: the request that the calling thread waits for, if any.
void Scheduler::run(Runner runner, Round::Turn first, const Request* own) {
  if (runner == Runner::stopped) {
    life_.executor_stopped.store(true);
    life_.closing.store(true);
    if (!holds_all()) life_.wake_all();
  }
  Round round;
  take_turn(runner, round, first);
  bool must_commit = finish(runner, round);
  for (int commits = 0; must_commit; ++commits) {
    if (own == nullptr || own->finished() || commits == caller_commits_max) return post_commit();
    must_commit = commit(runner);
  }
}

/// Takes the remaining turns and ends the round. Returns whether the calling thread must run or post a
/// commit.
bool Scheduler::finish(Runner runner, Round& round) {
  for (;;) {
    if (life_.wants_steps.load(std::memory_order_relaxed) && life_.wants_steps.exchange(false)) {
      for (Strand* strand : strands_) round.add({strand});
    }
    if (round.empty()) break;
    take_turn(runner, round, round.take());
  }
  if (round.steps == 0 && runner != Runner::lane) return false;  // the strands' holders do the rest
  const bool must_commit = start_commit();
  complete(executor_, round.done, round.now);
  if (forwards_.has_published()) forwards_.flush(executor_, keep_alive());
  return must_commit;
}

void Scheduler::take_turn(Runner runner, Round& round, Round::Turn turn) {
  Strand& strand = *turn.strand;
  const bool is_held = turn.is_held || strand.arrivals_.fetch_add(1) == 0;
  // Read first: an arrival that announces the close must not count as seen by a step that has missed it.
  std::uint32_t seen = strand.arrivals_.load();
  if (life_.is_closing() && &strand != strands_.back()) {
    if (is_held) strand.is_surrendered_.store(true);
    return round.add({strands_.back()});
  }
  if (!is_held) return;
  if (!may_step(runner, round, turn)) {
    return executor_.post(port::Lane::core,
                          CertainTask([this, &strand, alive = keep_alive()](bool is_stopped) {
                            run(is_stopped ? Runner::stopped : Runner::lane, {&strand, true}, nullptr);
                          }));
  }
  ++round.steps;
  strand.step(round);
  if (!strand.arrivals_.compare_exchange_strong(seen, 0))
    round.add({.strand = &strand, .is_held = true, .is_repeat = true});
}

/// A strand that stays busy must not delay the commit that its last step has asked for.
bool Scheduler::may_step(Runner runner, const Round& round, Round::Turn turn) const {
  if (runner == Runner::stopped) return true;
  if (runner == Runner::poster || (runner != Runner::lane && !executor_.callers_may_run())) return false;
  return round.steps < strands_.size() + extra_steps_max &&
         !(turn.is_repeat && writer_.due_at() == LogWriter::at_once);
}

bool Scheduler::start_commit() {
  const SteadyTime due = writer_.due_at();
  if (due == SteadyTime::never()) return false;
  const SteadyTime now = clock_.steady();
  if (due > now) arm(due);
  return due <= now && writer_.start(now);
}

/// Adds to the commit what has arrived since it was started, while this thread woke up or completed requests.
void Scheduler::gather(Runner runner) {
  Round round;
  for (const auto& [shard, strand] : shards_) {
    if (writer_.grant_turn(shard)) take_turn(runner, round, {strand});
  }
  if (round.steps != 0 || !round.empty()) finish(runner, round);
}

/// Blocks on the disk, then runs a round for the shards that waited. Returns as `finish`.
bool Scheduler::commit(Runner runner) {
  gather(runner);
  if (writer_.commit() == errc::storage_full) storage_.note_full();
  note_progress();
  Round round;
  for (const auto& [shard, strand] : shards_) {
    if (writer_.take_wake(shard)) take_turn(runner, round, {strand});
  }
  return finish(runner, round);
}

void Scheduler::post_commit() {
  executor_.post(port::Lane::writer, [this, alive = keep_alive()] {
    while (commit(Runner::lane)) {
    }
  });
}

void Scheduler::arm(SteadyTime at) {
  if (at >= armed_at_.load()) return;
  const std::lock_guard lock(timer_mutex_);
  if (at >= armed_at_.load()) return;
  armed_at_.store(at);
  executor_.arm(at, [this, at, owner = owner_] {
    if (const auto alive = owner.lock()) on_timer(at);
  });
}

/// A strand that arms itself meanwhile either finds `armed_at_` reset, or is seen by the loop.
void Scheduler::on_timer(SteadyTime at) {
  {
    const std::lock_guard lock(timer_mutex_);
    armed_at_.store(SteadyTime::never());
  }
  const SteadyTime now = std::max(at, clock_.steady());
  Round round;
  SteadyTime next = SteadyTime::never();
  for (Strand* strand : strands_) {
    if (const SteadyTime due = strand->due_at_.load(); due > now) {
      next = std::min(next, due);
    } else {
      strand->due_at_.store(SteadyTime::never());
      round.add({strand});
    }
  }
  arm(next);
  if (finish(Runner::lane, round)) post_commit();
}

}  // namespace peerq::node
