#pragma once
// The rig for a worker that takes numbered jobs from one queue and passes them on to another.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "consumer/loop_worker.hpp"
#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"

namespace peerq::test::stage {

using Numbers = std::vector<int>;

inline int number_of(const Delivery& job) { return std::stoi(std::string(job.body())); }
inline Numbers numbers_of(std::span<const Delivery> jobs) {
  return {std::from_range, jobs | std::views::transform(number_of)};
}
inline Numbers numbers_below(int end) { return {std::from_range, std::views::iota(0, end)}; }

/// Throws if the body is no number.
struct NumberCodec {
  static std::string encode(int value) { return std::to_string(value); }
  static std::optional<int> decode(std::string_view body) { return std::stoi(std::string(body)); }
};

inline QueueOptions blocking_at(std::uint64_t messages) {
  return {.max_messages = messages, .overflow = Overflow::block};
}

/// Sends "0" to `count - 1`. With `groups`, the group of each is its remainder.
inline void send_numbers(const Queue& queue, int count, int groups = 0) {
  for (const auto numbers : std::views::iota(0, count) | std::views::chunk(500)) {
    std::vector<Message> batch;
    for (const int number : numbers)
      batch.push_back({std::to_string(number), {.group_id = groups ? std::to_string(number % groups) : ""}});
    REQUIRE(all_succeeded(queue.send_each(batch)));
  }
}

/// Removes messages until none has come for 100 ms, and requires that none has used an attempt.
inline Numbers take_numbers(const Queue& queue) {
  Numbers numbers;
  for (;;) {
    const auto taken = queue.receive_and_delete({.max_messages = 1'000, .wait = 100ms}).value();
    if (taken.empty()) return numbers;
    REQUIRE(std::ranges::all_of(taken, [](const Delivery& one) { return one.receive_count() == 1; }));
    numbers.append_range(numbers_of(taken));
  }
}

/// One peer with a quick disk, because no handler runs during a simulated sync.
struct Stage : SimRig {
  explicit Stage(bool uses_client, const QueueOptions& of_jobs = {}, const QueueOptions& of_next = {})
      : SimRig({.peers = 1,
                .links = {.delay = {50us, 50us}},
                .disk = {.log_sync = {100us, 100us}},
                .executor = {.delays = {.core = {0us, 0us}, .writer = {0us, 0us}, .callback = {0us, 0us}}},
                .full_stack = true}),
        program(caller(uses_client)),
        jobs(program.create_queue("jobs", of_jobs).value()),
        next(program.create_queue("next", of_next).value()) {}

  /// The consumer's errors go to `errors`.
  ConsumerOptions noting_errors(ConsumerOptions options = {}) {
    options.on_error = [this](const Error& error) { errors.push_back(error.code); };
    return options;
  }
  Outcome pass_on(std::span<const Delivery> batch) const {
    Transaction sends;
    for (const Delivery& job : batch) sends.send(next, std::string(job.body()));
    return done_and(std::move(sends));
  }
  Outcome pass_on(const Delivery& job) const { return pass_on(std::span(&job, 1)); }
  std::uint64_t commits() const { return observer(0).counter("log.commits"); }

  QueueService& program;
  Queue jobs;
  Queue next;
  std::vector<errc> errors;
};

/// A loop of C or Python that does not wait for messages.
class StageLoop {
 public:
  explicit StageLoop(Stage& rig, const detail::WorkerOptions& options = {}, bool is_worker = true)
      : rig_(rig),
        worker_(std::make_shared<detail::LoopWorker>(detail::with_consumer_role(rig.jobs), options)),
        loop_(std::make_shared<detail::JobLoop>(detail::LoopOptions{.is_worker = is_worker})) {}
  ~StageLoop() { stop(); }

  /// The next job or batch, or nothing.
  std::vector<Delivery> next() {
    const auto answer = std::make_shared<std::optional<Result<detail::LoopJob>>>();
    worker_->next(loop_, {}, [answer](Result<detail::LoopJob> job) { *answer = std::move(job); });
    REQUIRE(rig_.run_until([&] { return answer->has_value(); }));
    const detail::LoopJob job = answer->value_or(errc::timeout).value();
    if (job.held == nullptr) return {};
    std::vector<Delivery> batch{job.held->delivery};
    for (const detail::HeldPtr& other : job.companions) batch.push_back(other->delivery);
    return batch;
  }
  Error complete(const Delivery& first, Outcome outcome) {
    return worker_->complete(loop_, first, std::move(outcome));
  }
  void end() {
    worker_->end_loop(*loop_);
    rig_.run_for(100ms);
  }
  void stop() {
    worker_->stop();
    rig_.run_for(100ms);
  }

 private:
  Stage& rig_;
  const std::shared_ptr<detail::LoopWorker> worker_;
  const detail::LoopPtr loop_;
};

}  // namespace peerq::test::stage
