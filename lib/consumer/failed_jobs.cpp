#include "consumer/failed_jobs.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <chrono>
#include <csignal>
#include <memory>
#include <new>
#include <string_view>
#include <utility>

#include "api/deadline.hpp"
#include "api/node_state.hpp"
#include "api/queue/given_up.hpp"
#include "api/queue/known_options.hpp"
#include "api/queue/settle.hpp"
#include "call/tasks.hpp"
#include "consumer/crashing_jobs.hpp"
#include "consumer/settlement.hpp"
#include "node/shard/retry_backoff.hpp"
#include "os/process_id.hpp"
#include "peerq/consumer.hpp"
#include "peerq/engine/queue/retry.hpp"

namespace peerq::detail {

namespace {

constexpr std::size_t logged_reason_max = 256;
constexpr std::size_t remembered_cancellations = 16'384;

// A job that is held back by a full queue first pauses in its worker, which keeps the worker from running
// through the backlog. If that lasts, it also waits in its queue, because the jobs behind it may need
// no room, or may make some.
constexpr Milliseconds held_back_pause_base{20};
constexpr std::uint32_t held_back_pause_doublings = 4;
constexpr Milliseconds held_back_delay_step{250};
constexpr Milliseconds held_back_delay_max{10'000};
/// This retry is logged, and then each whose number is a power of two.
constexpr std::uint32_t first_logged_free_retry = 8;
constexpr std::size_t remembered_free_retries = 16'384;

Milliseconds held_back_pause(std::uint32_t retry) {
  return held_back_pause_base * (1 << std::min(retry - 1, held_back_pause_doublings));
}

Milliseconds held_back_delay(std::uint32_t retry) {
  const std::uint32_t steps = retry - std::min(retry, held_back_pause_doublings + 1);
  return std::min<Milliseconds>(held_back_delay_step * steps, held_back_delay_max);
}

/// A full disk may have no room for the reason. The message must return all the same.
bool must_drop_reason(const Result<Returned>& nacked, std::string_view reason) {
  return nacked.error() == errc::storage_full && !reason.empty();
}

/// Remembers the cancellation, and returns whether it is the message's first one in this process. It takes no
/// lock, which another thread could hold during a fork.
bool note_job_cancellation(const Delivery& delivery) {
  static std::array<std::atomic<std::uint64_t>, remembered_cancellations> hashes{};
  static std::atomic<std::size_t> count{0};
  const DeliveryState& state = *Access::state(delivery);
  // Messages of different directories can have the same id, and a forked child inherits the array.
  std::uint64_t hash = engine::mix(engine::mix(state.id.incarnation.value) ^ state.id.sequence.value);
  hash = engine::mix(hash ^ static_cast<std::uint64_t>(state.first_sent.ms));
  hash = engine::mix(hash ^ static_cast<std::uint64_t>(os::process_id()));
  for (const auto& known : std::span(hashes).first(std::min(count.load(), hashes.size()))) {
    if (known.load() == hash) return false;
  }
  hashes[count++ % hashes.size()] = hash;
  return true;
}

bool counts_as_attempt(JobEnd end, const Delivery& delivery) {
  if (end == JobEnd::cancelled) return !note_job_cancellation(delivery);
  return end == JobEnd::crashed || end == JobEnd::counted;
}

/// Divides the timeout of a queue among the requests that return its messages.
class JobReturnTime {
 public:
  explicit JobReturnTime(Queue queue)
      : queue_(std::move(queue)), deadline_(deadline_after(now(), Access::handle(queue_)->timeout)) {}

  /// Leaves time for the nack, because a queue's shard may work while the catalog does not.
  Queue for_reading_policy() const { return queue_.within(Access::handle(queue_)->timeout / 2); }
  Queue for_settling() const {
    if (deadline_ == SteadyTime::never()) return queue_;
    return queue_.within(std::chrono::duration_cast<Milliseconds>(deadline_ - now()));
  }

 private:
  SteadyTime now() const { return Access::handle(queue_)->node->core().clock().steady(); }

  Queue queue_;
  SteadyTime deadline_;
};

/// The state of a return. The handler of the request in flight owns it.
struct JobReturn {
  JobReturnTime time;
  std::vector<Delivery> deliveries;
  /// For each message: this process had not tried to settle it before.
  std::vector<bool> was_unsettled = {};
  FailedJob job;
  UniqueFunction<void(ReturnedJobs)> answer;
  ReturnedJobs results;
  /// Positions of the messages that are still to be rejected, nacked and released.
  std::vector<std::size_t> to_reject = {};
  std::vector<std::size_t> to_nack = {};
  std::vector<std::size_t> to_release = {};

  std::vector<Delivery> deliveries_at(std::span<const std::size_t> positions) const {
    std::vector<Delivery> chosen;
    chosen.reserve(positions.size());
    for (const std::size_t position : positions) chosen.push_back(deliveries[position]);
    return chosen;
  }

  void set_results(std::span<const std::size_t> positions, const Result<ReturnedJobs>& batch) {
    for (std::size_t i = 0; i < positions.size(); ++i) {
      const std::size_t position = positions[i];
      results[position] = batch ? (*batch)[i] : Result<Returned>(batch.error());
      if (results[position].error() == errc::message_not_found && was_unsettled[position])
        note_missing(deliveries[position]);
    }
  }
};

void release_free_jobs(std::unique_ptr<JobReturn> work, std::span<const Milliseconds> delays) {
  const Queue queue = work->time.for_settling();
  const std::vector<Delivery> deliveries = work->deliveries_at(work->to_release);
  const bool is_unseen = work->job.end == JobEnd::unstarted;
  auto released = [owned = std::move(work)](const Result<ReturnedJobs>& batch) mutable {
    const auto ended = std::move(owned);
    ended->set_results(ended->to_release, batch);
    ended->answer(std::move(ended->results));
  };
  if (is_unseen) return release_unseen(queue, deliveries, std::move(released));
  release_with_delays(queue, deliveries, delays, std::move(released));
}

void log_held_back_job(const Queue& queue, const Delivery& delivery, std::uint32_t retry,
                       std::string_view reason) {
  if (retry < first_logged_free_retry || !std::has_single_bit(retry)) return;
  std::string cause = Access::state(delivery)->back_pressure.error().detail;
  if (cause.empty()) cause = reason.empty() ? "its transaction finds a queue full" : reason;
  Access::handle(queue)->node->warn(
      fmt::format("queue {}: message {} has returned {} times without using an attempt: {}", queue.name(),
                  to_string(delivery.id()), retry, cause.substr(0, logged_reason_max)));
}

void return_free_jobs(std::unique_ptr<JobReturn> work) {
  if (work->to_release.empty()) return work->answer(std::move(work->results));
  const bool is_held_back = work->job.end == JobEnd::failed || work->job.end == JobEnd::held_back;
  if (!is_held_back) {
    const std::vector<Milliseconds> asked(work->to_release.size(), work->job.delay.value_or(Milliseconds(0)));
    return release_free_jobs(std::move(work), asked);
  }
  const Queue queue = work->time.for_settling();
  const QueueHandle& handle = *Access::handle(queue);
  std::vector<Milliseconds> delays;
  // Nobody extends the leases during the pause, and their expiry would count.
  Milliseconds pause = handle.timeout / 4;
  for (const std::size_t position : work->to_release) {
    const Delivery& delivery = work->deliveries[position];
    FreeRetries* const retries = Access::state(delivery)->queue->free_retries.get();
    const std::uint32_t retry = retries != nullptr ? retries->count(delivery.id()) : 1;
    if (delays.empty()) log_held_back_job(queue, delivery, retry, work->job.reason);
    delays.push_back(work->job.delay.value_or(held_back_delay(retry)));
    pause = std::min({pause, held_back_pause(retry), delivery.lease_left() / 4});
  }
  auto after_pause = [owned = std::move(work), delays = std::move(delays)](bool /*is_stopped*/) mutable {
    release_free_jobs(std::move(owned), delays);
  };
  handle.node->call_at(handle.node->core().clock().steady() + pause,
                       node::CertainTask(std::move(after_pause)));
}

/// The leader gives each message its own delay, so that good messages drift out of a batch that keeps
/// failing.
void nack_counted_jobs(std::unique_ptr<JobReturn> work) {
  if (work->to_nack.empty()) return return_free_jobs(std::move(work));
  const Queue queue = work->time.for_settling();
  const std::vector<Delivery> deliveries = work->deliveries_at(work->to_nack);
  if (!std::exchange(work->job.is_quiet, true)) log_last_attempts(deliveries, work->job.reason);
  const NackOptions options{.delay = work->job.delay, .reason = work->job.reason};
  auto nacked = [owned = std::move(work)](const Result<ReturnedJobs>& batch) mutable {
    auto rest = std::move(owned);
    rest->set_results(rest->to_nack, batch);
    std::erase_if(rest->to_nack, [&rest](std::size_t position) {
      return !must_drop_reason(rest->results[position], rest->job.reason);
    });
    rest->job.reason.clear();
    nack_counted_jobs(std::move(rest));
  };
  nack_quietly(queue, deliveries, options, std::move(nacked));
}

/// One at a time, because their reasons may differ. A message that a full disk cannot reject is nacked.
void reject_oversized_jobs(std::unique_ptr<JobReturn> work) {
  if (work->to_reject.empty()) return nack_counted_jobs(std::move(work));
  const std::size_t position = work->to_reject.front();
  work->to_reject.erase(work->to_reject.begin());
  const Delivery delivery = work->deliveries[position];
  const BackPressureRecord& last = Access::state(delivery)->back_pressure;
  const bool is_recorded = last.cause() == RefusedTransaction::Cause::too_large;
  const std::string reason = is_recorded ? last.error().text() : work->job.reason;
  const Queue queue = work->time.for_settling();
  auto rejected = [owned = std::move(work), position](const Result<Deleted>& result) mutable {
    if (result.error() == errc::storage_full) {
      owned->to_nack.push_back(position);
    } else if (!result) {
      owned->results[position] = result.error();
    }
    reject_oversized_jobs(std::move(owned));
  };
  queue.reject_async(delivery, reason, std::move(rejected), RunOn::any_thread);
}

/// A nack would restart the count of expired leases, so each lease is shortened to the backoff instead. Only
/// a last attempt is nacked, which stores its reason.
void expire_crashed_jobs(std::unique_ptr<JobReturn> work, const QueueOptions& options) {
  const auto crashed = std::ranges::find_if(work->to_nack, [&](std::size_t position) {
    return options.max_receives == 0 || work->deliveries[position].receive_count() < options.max_receives;
  });
  if (crashed == work->to_nack.end()) return nack_counted_jobs(std::move(work));
  const std::size_t position = *crashed;
  work->to_nack.erase(crashed);
  const Delivery delivery = work->deliveries[position];
  const RetryPolicy policy = node::retry_policy_in_force(options.retry);
  const Milliseconds backoff(
      engine::retry_delay_ms(policy, delivery.receive_count(), delivery.id(), delivery.attempt()));
  // An extension by 0 is a nack.
  const Milliseconds left =
      std::max(std::min(backoff, Access::state(delivery)->lease_length), Milliseconds(1));
  const Queue queue = work->time.for_settling();
  auto shortened = [owned = std::move(work), position, options](const Result<Extended>& extended) mutable {
    if (extended.error() == errc::lease_expired) {
      owned->results[position] = Returned{.already_returned = true};
    } else if (!extended) {
      owned->results[position] = extended.error();
    }
    expire_crashed_jobs(std::move(owned), options);
  };
  queue.extend_async(delivery, left, std::move(shortened), RunOn::any_thread);
}

void log_failed_job(const Queue& queue, const Delivery& delivery, std::string_view reason) {
  if (was_cancelled(delivery)) return;
  Access::handle(queue)->node->warn(fmt::format(
      "queue {}: the handler failed on attempt {} of message {}: {}", queue.name(), delivery.receive_count(),
      to_string(delivery.id()), reason.empty() ? "no reason given" : reason.substr(0, logged_reason_max)));
}

}  // namespace

void warn_if_job_may_crash(const Queue& queue, const Delivery& delivery) noexcept {
  if (!is_crash_suspect(delivery)) return;
  try {
    Access::handle(queue)->node->warn(fmt::format("queue {}: starting attempt {} of message {}; {}",
                                                  queue.name(), delivery.receive_count(),
                                                  to_string(delivery.id()), crash_reason(delivery)));
  } catch (const std::bad_alloc&) {
    // The job runs without the warning.
  }
}

std::uint32_t FreeRetries::count(MessageId id) {
  const std::lock_guard lock(mutex_);
  // Finished jobs are not removed. Forgetting the others only restarts their backoff.
  if (counts_.size() == remembered_free_retries) counts_.clear();
  return ++counts_[id];
}

JobEnd resolve_job_end(const Delivery& delivery, JobEnd stated) {
  if (stated != JobEnd::failed && stated != JobEnd::held_back && stated != JobEnd::too_large) return stated;
  const DeliveryState& state = *Access::state(delivery);
  const OwnSettlement own = state.own_settlement.load();
  if (own == OwnSettlement::nack || own == OwnSettlement::reject || counts_release(delivery))
    return JobEnd::counted;
  if (stated != JobEnd::failed) return stated;
  const RefusedTransaction::Cause cause = state.back_pressure.cause();
  if (cause == RefusedTransaction::Cause::back_pressure) return JobEnd::held_back;
  return cause == RefusedTransaction::Cause::too_large ? JobEnd::too_large : JobEnd::counted;
}

JobEnd job_end_of_exit(std::uint8_t status) {
  const bool names_signal = status > 128 && status < 128 + NSIG;
  return status == 0 || names_signal ? JobEnd::stopped : JobEnd::counted;
}

void return_failed_jobs(const Queue& queue, std::span<const Delivery> deliveries, FailedJob job,
                        UniqueFunction<void(ReturnedJobs)> answer) {
  auto work = std::make_unique<JobReturn>(JobReturn{.time = JobReturnTime(queue),
                                                    .deliveries = {deliveries.begin(), deliveries.end()},
                                                    .job = std::move(job),
                                                    .answer = std::move(answer),
                                                    .results = ReturnedJobs(deliveries.size(), Returned())});
  for (std::size_t i = 0; i < deliveries.size(); ++i) {
    const JobEnd end = resolve_job_end(deliveries[i], work->job.end);
    if (end == JobEnd::too_large) {
      work->to_reject.push_back(i);
    } else {
      (counts_as_attempt(end, deliveries[i]) ? work->to_nack : work->to_release).push_back(i);
    }
    work->was_unsettled.push_back(!may_be_settled(deliveries[i]));
  }
  if (work->to_nack.empty() || work->job.delay) return reject_oversized_jobs(std::move(work));
  if (!work->job.is_quiet) {
    for (const std::size_t position : work->to_nack)
      log_failed_job(queue, deliveries[position], work->job.reason);
  }
  if (work->job.end != JobEnd::crashed) return reject_oversized_jobs(std::move(work));
  const Queue reading = work->time.for_reading_policy();
  read_queue_options(reading, [owned = std::move(work)](const Result<QueueOptions>& options) mutable {
    expire_crashed_jobs(std::move(owned), options.value_or(QueueOptions()));
  });
}

}  // namespace peerq::detail

namespace peerq {

Result<Returned> return_failed_job(const Queue& queue, std::string_view receipt, std::string_view reason) {
  const detail::JobReturnTime time(queue);
  auto nacked = time.for_settling().nack(receipt, {.reason = std::string(reason)});
  if (!detail::must_drop_reason(nacked, reason)) return nacked;
  return time.for_settling().nack(receipt);
}

}  // namespace peerq
