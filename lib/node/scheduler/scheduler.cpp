#include "node/scheduler/scheduler.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/batches.hpp"
#include "call/inline.hpp"
#include "call/tasks.hpp"

namespace peerq::node {
namespace {

/// A round has at most as many steps as its `StrandGroup` has strands, plus this many. The core lane runs the
/// rest, so a caller's thread never works for other callers for long.
constexpr std::size_t extra_steps_max = 4;
/// A caller that waits for its request runs at most this many commits in a row. The writer lane runs the
/// rest.
constexpr int caller_commits_max = 4;
/// While a shard waits for a commit, only one in every `sends_per_step` small sends causes a step. A send is
/// small if its payload has at most `deferred_send_bytes_max` bytes.
constexpr std::size_t deferred_send_bytes_max = std::size_t{16} << 10;
constexpr std::uint32_t sends_per_step = 16;
/// `poke_if_light` may spend a quarter of the elapsed time in steps, plus a short burst that `light_credit`
/// limits. If it spends more, it leaves all steps to the lanes for at least `heavy_pause`, so that busy
/// shards run in parallel.
constexpr int light_share_divisor = 4;
constexpr auto light_credit = std::chrono::milliseconds(20);
constexpr auto heavy_pause = std::chrono::milliseconds(200);

}  // namespace

void StrandGroup::hold_all() {
  for (Strand* strand : strands_) strand->arrivals_.fetch_add(1);
}

bool StrandGroup::holds_all() const noexcept {
  return std::all_of(strands_.begin(), strands_.end() - 1,
                     [](const Strand* strand) { return strand->is_surrendered_.load(); });
}

void StrandGroup::step_all(Round& round) {
  PEERQ_ASSERT(holds_all());
  std::for_each(strands_.begin(), strands_.end() - 1, [&round](Strand* strand) { strand->step(round); });
}

void Scheduler::join(StrandGroup& group) {
  PEERQ_ASSERT(!group.has_joined());
  {
    const std::lock_guard lock(mutex_);
    groups_.emplace_back(&group, std::shared_ptr<StrandGroup>(group.keep_alive(), &group));
  }
  Round round;
  for (Strand* strand : group.strands_) round.add({.strand = strand, .is_held = true});
  for (Strand* strand : group.strands_) strand->deliver(round);
  group.has_joined_.store(true, std::memory_order_relaxed);
  if (finish(group, Runner::lane, round)) post_commit(group);
}

void Scheduler::leave(const StrandGroup& group) noexcept {
  const std::lock_guard lock(mutex_);
  std::erase_if(groups_, [&group](const auto& one) { return one.first == &group; });
}

void Scheduler::poke(std::span<Strand* const> strands) {
  if (strands.empty()) return;
  StrandGroup& group = strands.front()->group_;
  Round round;
  for (Strand* strand : strands) {
    PEERQ_ASSERT(&strand->group_ == &group);
    take_turn(Runner::submitter, round, {strand});
  }
  if (finish(group, Runner::submitter, round)) post_commit(group);
}

void Scheduler::poke_if_light(Strand& strand) {
  const SteadyTime began = clock_->steady();
  SteadyTime paid_at = std::max(light_steps_paid_at_.load(std::memory_order_relaxed), began);
  if (began < heavy_until_.load(std::memory_order_relaxed)) return poke_on_lane(strand);
  poke(strand);
  const SteadyTime ended = clock_->steady();
  paid_at = paid_at + light_share_divisor * (ended - began);
  light_steps_paid_at_.store(paid_at, std::memory_order_relaxed);
  if (paid_at > ended + light_credit) heavy_until_.store(paid_at + heavy_pause, std::memory_order_relaxed);
}

void Scheduler::poke_groups(const StrandGroup* except) {
  std::unique_lock lock(mutex_);
  const auto groups = groups_;
  lock.unlock();
  for (const auto& [address, weak] : groups) {
    if (const auto group = address != except ? weak.lock() : nullptr) poke(*group->strands_.front());
  }
}

/// Puts the request into the strand's mailbox, and returns whether the caller must cause a step.
///
/// While the shard waits for a commit, most small sends cause no step, and stay in the mailbox until that
/// commit ends. An earlier step would gain little, because it could admit the send but not propose it yet. A
/// step is deferred only if the strand's timer will fire by the request's deadline, so no deadline is missed.
bool Scheduler::push(Strand& strand, RequestPointer request) {
  const StrandGroup& group = strand.group_;
  const auto* send = request->as<SendRequest>();
  const bool is_small = send != nullptr && send->payload_bytes <= deferred_send_bytes_max;
  const SteadyTime deadline = request->deadline;
  strand.mailbox_.push(std::move(request));
  // If `may_defer` is true, the end of the commit is certain to cause a step. The conditions are read after
  // the push, which ensures that the request is in the mailbox before that step begins.
  const bool may_defer = is_small && strand.shard_ && group.lanes.callers_may_run() &&
                         group.writer_.will_wake(*strand.shard_) && strand.due_at_.load() <= deadline &&
                         !group.life_.is_closing();
  return !may_defer || strand.deferred_.fetch_add(1, std::memory_order_relaxed) % sends_per_step == 0;
}

void Scheduler::submit(Strand& strand, RequestPointer request) {
  if (SubmitBatch::is_open()) return submit_in_batch(strand, std::move(request));
  if (DiskAvoidance::is_on() && suits_writer(strand, *request)) {
    strand.mailbox_.push(std::move(request));
    return poke_on_writer(strand);
  }
  if (push(strand, std::move(request))) poke(strand);
}

/// Whether the writer lane should run the request's step, which saves a lone change the thread switch from
/// the core lane to the writer. Another commit may get there first and hang, so the strand's timer must be
/// due by the request's deadline.
bool Scheduler::suits_writer(const Strand& strand, const Request& request) {
  const bool is_change = request.kind == Kind::send || request.kind == Kind::settle;
  return is_change && strand.shard_ == data_shard && strand.mailbox_.empty() &&
         strand.group_.writer_.idle() && strand.due_at_.load() <= request.deadline;
}

void Scheduler::poke_on_writer(Strand& strand) {
  StrandGroup& group = strand.group_;
  auto step = [this, &group, &strand, alive = group.keep_alive()](bool is_stopped) {
    if (is_stopped) return run_stopped(group);
    Round round;
    take_turn(Runner::lane, round, {&strand});
    for (bool must_commit = finish(group, Runner::lane, round); must_commit;)
      must_commit = commit(group, Runner::lane);
  };
  group.lanes.post(port::Lane::writer, CertainTask(std::move(step)));
}

/// Posts the request, and defers the step until the calling thread ends its open `SubmitBatch`. If the
/// request is a settlement (such as a delete) in the data shard, the thread then also runs the commit,
/// provided that it may block. Other requests may take long to finish, so their commits are left to the
/// writer lane. So are those of direct calls, whose callers never wait for a sync.
void Scheduler::submit_in_batch(Strand& strand, RequestPointer request) {
  if (SubmitBatch::has(&strand)) return strand.mailbox_.push(std::move(request));
  const bool avoids_disk = DiskAvoidance::is_on();
  const bool awaits_commit =
      request->kind == Kind::settle && strand.shard_ == data_shard && request->direct_caller == nullptr;
  RequestPointer own = awaits_commit && !avoids_disk ? request : nullptr;
  strand.mailbox_.push(std::move(request));
  auto start = [this, &strand, alive = strand.keep_alive(), own = std::move(own),
                avoids_disk](bool may_block) {
    const DiskAvoidance avoidance(avoids_disk && !may_block);
    if (own == nullptr || !may_block) return poke(strand);
    run(Runner::caller, {&strand}, own.get());
  };
  SubmitBatch::defer(&strand, std::move(start));
}

void Scheduler::begin_call(Strand& strand, const RequestPointer& request) {
  request->holds_caller = true;
  strand.mailbox_.push(request);
  run(Runner::caller, {&strand}, request.get());
}

/// The wait ends early only if the executor was stopped. In that case `poke_groups` causes a step in each
/// store, which ends the store's requests.
void Scheduler::await_unfinished(Request& request) {
  await_end(*executor_, request, [this] { poke_groups(); });
}

void Scheduler::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    executor_->wait(word, 0, SteadyTime::never());
    if (word.load(std::memory_order_acquire) == 0) poke_groups();
  }
}

void Scheduler::begin_closing(StrandGroup& group) {
  group.life_.closing.store(true);
  group.life_.wake_all();
  poke(*group.strands_.back());
}

bool Scheduler::await_closed(StrandGroup& group, SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = group.progress_.load(std::memory_order_acquire);
    run(Runner::caller, {group.strands_.back()}, nullptr);
    if (group.life_.closed.load(std::memory_order_acquire)) return true;
    if (clock_->steady() >= deadline) return false;
    executor_->wait(group.progress_, seen, deadline);
  }
}

void Scheduler::note_progress(StrandGroup& group) {
  if (!group.life_.is_closing()) return;
  group.progress_.fetch_add(1, std::memory_order_release);
  executor_->wake(group.progress_);
}

/// Runs a round that begins with the turn `first`. `own` is the request that the calling thread waits for, or
/// null.
void Scheduler::run(Runner runner, Round::Turn first, const Request* own) {
  StrandGroup& group = first.strand->group_;
  if (runner == Runner::stopped) {
    group.life_.executor_stopped.store(true);
    group.life_.closing.store(true);
    if (!group.holds_all()) group.life_.wake_all();
  }
  Round round;
  take_turn(runner, round, first);
  bool must_commit = finish(group, runner, round);
  for (int commits = 0; must_commit; ++commits) {
    if (own == nullptr || own->finished() || commits == caller_commits_max || DiskAvoidance::is_on())
      return post_commit(group);
    must_commit = commit(group, runner);
  }
}

/// Takes the remaining turns and ends the round. Returns whether the calling thread must run or post a
/// commit.
bool Scheduler::finish(StrandGroup& group, Runner runner, Round& round) {
  std::atomic<bool>& wants_steps = group.life_.wants_steps;
  for (;;) {
    if (wants_steps.load(std::memory_order_relaxed) && wants_steps.exchange(false)) {
      for (Strand* strand : group.strands_) round.add({strand});
    }
    if (round.empty()) break;
    take_turn(runner, round, round.take());
  }
  // If this thread has run no step, the threads that hold the strands do the remaining work.
  if (round.steps == 0 && runner != Runner::lane) return false;
  const bool must_commit = start_commit(group);
  complete(*executor_, round.done, round.now);
  if (round.lender != nullptr) round.lender->take_back_list(round);
  if (group.forwards_.has_published()) group.forwards_.flush(group.lanes, *executor_, group.keep_alive());
  return must_commit;
}

void Scheduler::take_turn(Runner runner, Round& round, Round::Turn turn) {
  Strand& strand = *turn.strand;
  StrandGroup& group = strand.group_;
  const bool is_held = turn.is_held || strand.arrivals_.fetch_add(1) == 0;
  // Read `arrivals_` before the closing flag. `begin_closing` sets the flag and then asks for a step, which
  // raises `arrivals_`. With the reads in the other order, this turn could miss the flag but see the raised
  // count. The turn would then reset the count after its step, and no further turn would notice that the
  // store is closing.
  std::uint32_t seen = strand.arrivals_.load();
  if (group.life_.is_closing() && &strand != group.strands_.back()) {
    if (is_held) strand.is_surrendered_.store(true);
    return round.add({group.strands_.back()});
  }
  if (!is_held) return;
  PEERQ_ASSERT(seen != 0);
  if (!may_step(runner, round, turn)) {
    return group.lanes.post(port::Lane::core,
                            CertainTask([this, &strand, alive = group.keep_alive()](bool is_stopped) {
                              run(is_stopped ? Runner::stopped : Runner::lane, {&strand, true}, nullptr);
                            }));
  }
  ++round.steps;
  strand.step(round);
  if (!strand.arrivals_.compare_exchange_strong(seen, 0))
    round.add({.strand = &strand, .is_held = true, .is_repeat = true});
}

/// Whether this thread may run the turn's step itself, instead of posting it to the core lane. If a commit is
/// due, the thread does not run a second step of the same strand. The commit starts only when the round ends,
/// so a busy strand could otherwise keep delaying it.
PEERQ_INLINE bool Scheduler::may_step(Runner runner, const Round& round, Round::Turn turn) {
  const StrandGroup& group = turn.strand->group_;
  if (runner == Runner::stopped) return true;
  if (runner == Runner::poster || (runner != Runner::lane && !group.lanes.callers_may_run())) return false;
  if (runner == Runner::submitter && turn.strand->shard_ != memory_shard && DiskAvoidance::is_on())
    return false;
  return round.steps < group.strands_.size() + extra_steps_max &&
         !(turn.is_repeat && group.writer_.due_at() == LogWriter::at_once);
}

PEERQ_INLINE bool Scheduler::start_commit(StrandGroup& group) {
  const SteadyTime due = group.writer_.due_at();
  if (due == SteadyTime::never()) return false;
  const SteadyTime now = clock_->steady();
  if (due > now) arm(group, due);
  return due <= now && group.writer_.start(now);
}

/// Runs the steps that add late requests to the commit that has been started. Some time passes between
/// `LogWriter::start` and the write to the disk, while the committing thread wakes up or completes other
/// requests. The requests that arrive in that time can still join the commit.
void Scheduler::gather(StrandGroup& group, Runner runner) {
  Round round;
  for (Strand* strand : group.strands_) {
    if (strand->shard_ && group.writer_.grant_turn(*strand->shard_)) take_turn(runner, round, {strand});
  }
  if (round.steps == 0 && round.empty()) return;
  const bool must_commit = finish(group, runner, round);
  PEERQ_ASSERT(!must_commit);  // no other commit can start until this thread's commit has ended
}

/// Runs the started commit, which blocks on the disk, and then a round for the shards that waited for it.
/// Returns whether the calling thread must run or post another commit.
bool Scheduler::commit(StrandGroup& group, Runner runner) {
  gather(group, runner);
  const SteadyTime began = clock_->steady();
  const errc result = group.writer_.commit();
  if (result == errc::ok) group.storage_.note_commit(began);
  if (result == errc::storage_full) group.storage_.note_full();
  note_progress(group);
  Round round;
  for (Strand* strand : group.strands_) {
    if (strand->shard_ && group.writer_.take_wake(*strand->shard_)) take_turn(runner, round, {strand});
  }
  return finish(group, runner, round);
}

void Scheduler::post_commit(StrandGroup& group) {
  group.lanes.post(port::Lane::writer, [this, &group, alive = group.keep_alive()] {
    while (commit(group, Runner::lane)) {
    }
  });
}

void Scheduler::arm(StrandGroup& group, SteadyTime at) {
  if (at >= group.armed_at_.load()) return;
  const std::lock_guard lock(group.timer_mutex_);
  if (at >= group.armed_at_.load()) return;
  group.armed_at_.store(at);
  group.lanes.set_timer(&group, at, [this, &group, at, owner = group.owner_] {
    if (const auto alive = owner.lock()) on_timer(group, at);
  });
}

/// No due time is missed if a strand calls `arm` during this call: either the strand finds `armed_at_` reset
/// and sets the timer itself, or the loop below sees the strand's due time.
void Scheduler::on_timer(StrandGroup& group, SteadyTime at) {
  {
    const std::lock_guard lock(group.timer_mutex_);
    group.armed_at_.store(SteadyTime::never());
  }
  const SteadyTime now = std::max(at, clock_->steady());
  Round round;
  SteadyTime next = SteadyTime::never();
  for (Strand* strand : group.strands_) {
    if (const SteadyTime due = strand->due_at_.load(); due > now) {
      next = std::min(next, due);
    } else {
      strand->due_at_.store(SteadyTime::never());
      round.add({strand});
    }
  }
  arm(group, next);
  if (finish(group, Runner::lane, round)) post_commit(group);
}

}  // namespace peerq::node
