#include "node/strand.hpp"

#include <thread>
#include <utility>

#include "node/certain_task.hpp"

namespace peerq::node {
namespace {

/// A holder passes the strand on after this many steps, so that a caller does not work for others for long.
constexpr int steps_max = 8;
/// How many commits in a row a blocked caller makes while its own request is not finished.
constexpr int caller_commits_max = 4;

}  // namespace

void Strand::call(const RequestPointer& request) {
  request->holds_caller = true;
  mailbox_.push(request);
  run(Runner::caller, request.get());
  await_end(*context_.executor, *request, [&] { run(Runner::caller, request.get()); });
}

void Strand::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    context_.executor->wait(word, 0, SteadyTime::never());
    // If the executor was stopped, the next step ends every request.
    if (word.load(std::memory_order_acquire) == 0) run(Runner::caller, nullptr);
  }
}

bool Strand::await_closed(SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    run(Runner::caller, nullptr);
    if (context_.closed.load(std::memory_order_acquire)) return true;
    if (context_.clock->steady() >= deadline) return false;
    context_.executor->wait(progress_, seen, deadline);
  }
}

void Strand::note_progress() {
  if (!context_.is_closing()) return;
  progress_.fetch_add(1, std::memory_order_release);
  context_.executor->wake(progress_);
}

void Strand::start() { context_.executor->callers_may_run() ? resume(Runner::caller) : pass_to_core_lane(); }

void Strand::stop() {
  // Only callers' threads are left, and they release the strand soon.
  while (arrivals_.fetch_add(1, std::memory_order_acq_rel) != 0) {
    if (context_.executor->callers_may_run()) std::this_thread::yield();
  }
  hold(Runner::stopped);
}

void Strand::arm(SteadyTime at) {
  if (at >= armed_at_) return;
  armed_at_ = at;
  context_.executor->arm(at, [this, weak = stepper_.weak_from_this()] {
    const auto alive = weak.lock();
    if (alive == nullptr) return;
    timer_fired_.store(true, std::memory_order_relaxed);
    run(Runner::core_lane, nullptr);
  });
}

/// `own`: the request that the calling thread waits for, if any.
void Strand::run(Runner runner, const Request* own) {
  for (int commits = 0; enter(runner); ++commits) {
    if (own == nullptr || own->finished() || commits == caller_commits_max) return post_commit();
    writer_.commit();
  }
}

/// Runs steps if the strand is free. Returns whether the calling thread must see to a commit.
bool Strand::enter(Runner runner) {
  if (arrivals_.fetch_add(1, std::memory_order_acq_rel) != 0) return false;
  const bool is_users_thread = runner == Runner::caller || runner == Runner::submitter;
  if (!is_users_thread || context_.executor->callers_may_run()) return hold(runner);
  pass_to_core_lane();
  return false;
}

/// Runs steps, then releases the strand or passes it on. Returns as `enter`.
bool Strand::hold(Runner runner) {
  Done done;
  bool must_commit = false;
  std::uint32_t seen = arrivals_.load(std::memory_order_acquire);
  for (int steps = 1;; ++steps) {
    if (timer_fired_.exchange(false, std::memory_order_relaxed)) armed_at_ = SteadyTime::never();
    stepper_.step(runner == Runner::stopped);
    context_.results.take_finished(done);
    forward_queue_.publish();
    must_commit = std::exchange(must_commit_, false);
    if (arrivals_.compare_exchange_strong(seen, 0, std::memory_order_acq_rel)) break;
    if (runner != Runner::stopped && (must_commit || steps >= steps_max)) {
      pass_to_core_lane();
      break;
    }
  }
  complete(*context_.executor, done);
  if (forward_queue_.has_published()) forward_queue_.flush(*context_.executor, keep_alive());
  return must_commit;
}

/// For a thread that holds the strand already.
void Strand::resume(Runner runner) {
  if (hold(runner)) post_commit();
}

void Strand::pass_to_core_lane() {
  context_.executor->post(port::Lane::core, CertainTask([this, alive = keep_alive()](bool is_stopped) {
                            resume(is_stopped ? Runner::stopped : Runner::core_lane);
                          }));
}

void Strand::post_commit() {
  context_.executor->post(port::Lane::writer, [this, alive = keep_alive()] {
    do {
      writer_.commit();
    } while (enter(Runner::writer_lane));
  });
}

}  // namespace peerq::node
