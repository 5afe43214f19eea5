#include "http/dashboard/sampler.hpp"

#include <algorithm>
#include <future>
#include <utility>

#include "os/resource_limits.hpp"
#include "os/threads.hpp"
#include "peerq/queue_figures.hpp"

namespace peerq::http::dashboard {
namespace {

using SampleClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds sample_wait_max{500};
constexpr std::chrono::milliseconds inspection_budget{250};
constexpr std::size_t sampled_topics_max = 1'000;

/// The pause after a sample that took this long, while a page is open.
Instant::duration pause_if_watched(Instant::duration took) {
  return std::clamp<Instant::duration>(10 * took, std::chrono::seconds(1), std::chrono::seconds(10));
}

Instant::duration pause_if_unwatched(Instant::duration took) {
  return std::clamp<Instant::duration>(100 * took, History::slot_length, std::chrono::minutes(1));
}

}  // namespace

Sampler::Sampler(NodeAccess node) : node_(std::move(node)) {
  const std::lock_guard lock(mutex_);
  (void)start_thread();  // if that fails, `latest` tries again and reports the error
}

Sampler::~Sampler() {
  {
    const std::lock_guard lock(mutex_);
    stop_.request_stop();
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

Result<void> Sampler::start_thread() {
  if (thread_.joinable()) return {};
  return os::catch_shortage([this]() -> Result<void> {
    thread_ = os::start_thread("peerq-http-hist", [this] { run(); });
    return {};
  });
}

Result<std::shared_ptr<const Sample>> Sampler::latest() {
  std::unique_lock lock(mutex_);
  if (auto started = start_thread(); !started) return std::move(started).error();
  if (ended_at_ == Instant() || SampleClock::now() >= ended_at_ + pause_if_watched(took_)) {
    is_wanted_ = true;
    changed_.notify_all();
    const Instant seen = ended_at_;
    if (took_ < sample_wait_max) changed_.wait_for(lock, sample_wait_max, [&] { return ended_at_ != seen; });
  }
  const bool is_transient = error_ == errc::timeout || error_ == errc::limit_exceeded;
  if (error_ != errc::ok && (sample_ == nullptr || !is_transient)) return error_;
  return sample_;
}

Timeline Sampler::history_of_all(const QueueRights& rights) {
  const std::lock_guard lock(mutex_);
  if (rights.sees_all_figures()) return history_.totals();
  return history_.sum_of([&](std::string_view queue) { return rights.sees_figures(queue); });
}

Timeline Sampler::history_of(std::string_view queue) {
  const std::lock_guard lock(mutex_);
  return history_.of_queue(queue);
}

void Sampler::run() {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait_for(lock, pause_if_unwatched(took_),
                      [this] { return is_wanted_ || stop_.stop_requested(); });
    if (stop_.stop_requested()) return;
    const bool is_watched = is_wanted_;
    lock.unlock();
    const Instant began = SampleClock::now();
    Error error = take_sample(is_watched);
    lock.lock();
    error_ = std::move(error);
    ended_at_ = SampleClock::now();
    took_ = ended_at_ - began;
    is_wanted_ = false;
    changed_.notify_all();
  }
}

/// Only this thread changes `sample_`, so it reads it without the lock.
Error Sampler::take_sample(bool is_watched) try {
  auto figures = read_queue_figures(node_, stop_.get_token());
  if (!figures) return std::move(figures).error();
  auto taken = std::make_shared<Sample>(std::move(*figures), sample_.get(), SampleClock::now());
  // Limits are read through the leader, which an idle server should not disturb.
  if (is_watched) read_capacities(*taken, node_, inspection_budget / 2);
  const auto spent = std::min<Instant::duration>(SampleClock::now() - taken->at, inspection_budget / 2);
  find_dead_letters(*taken, node_, inspection_budget - spent);
  if (sample_ != nullptr) taken->topics = sample_->topics;
  if (const auto report = read_topic_figures(node_, {}, sampled_topics_max))
    taken->topics = sample_topics(report->parts, taken->topics);
  std::shared_ptr<const Sample> sample = std::move(taken);
  const std::lock_guard lock(mutex_);
  history_.record(*sample);
  sample_.swap(sample);
  return {};
} catch (const std::bad_alloc&) {
  return {errc::limit_exceeded, "out of memory"};
} catch (const std::future_error&) {
  return errc::node_failed;  // a failed node has dropped a request
}

}  // namespace peerq::http::dashboard
