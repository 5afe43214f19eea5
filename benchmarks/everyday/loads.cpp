#include "benchmarks/everyday/loads.hpp"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstring>
#include <future>
#include <mutex>

#include "benchmarks/support/varied.hpp"
#include "peerq/consumer.hpp"

namespace peerq::bench::everyday {

namespace {

struct Repeated {
  std::uint64_t messages = 0;
  Sample sample = {};
};

/// Calls `step`, which processes one message, on each of `threads` threads until the time is up. The clock
/// starts when all threads exist.
Repeated repeat_on_threads(std::size_t threads, double seconds, const NodeCounters* counters,
                           const std::function<void(std::size_t thread)>& step) {
  std::vector<std::future<std::uint64_t>> counts;
  // Destroyed before `counts`, so that an exception here ends the threads that wait for it.
  std::promise<Clock::time_point> start;
  const std::shared_future<Clock::time_point> deadline = start.get_future().share();
  for (std::size_t thread = 0; thread < threads; ++thread) {
    counts.push_back(std::async(std::launch::async, [&step, thread, deadline] {
      std::uint64_t count = 0;
      for (const Clock::time_point end = deadline.get(); Clock::now() < end; ++count) step(thread);
      return count;
    }));
  }
  const Stopwatch stopwatch(counters);
  start.set_value(after_seconds(seconds));
  std::uint64_t messages = 0;
  for (auto& count : counts) messages += count.get();
  return {messages, stopwatch.rate_of(messages)};
}

Delivery receive_one(const Queue& queue) {
  const auto deliveries = queue.receive({.wait = peers::stall_limit}).value();
  if (deliveries.empty()) throw CannotMeasure("a message that was sent did not arrive");
  return deliveries.front();
}

/// Fills the queue, and lets `empty` measure how fast it removes the messages. Rates differ by a factor of a
/// thousand, so this repeats with a larger backlog until one has lasted at least half of `seconds`.
Sample with_backlog(peers::Contender& contender, const Shape& shape, double seconds,
                    const std::function<Sample(peers::Traffic& traffic)>& empty) {
  constexpr double max_bytes_per_second = 256e6;
  const double max_messages = max_bytes_per_second * seconds / static_cast<double>(shape.body_bytes);
  for (double messages = 256;;) {
    peers::Traffic traffic(shape.body_bytes, peers::stall_limit.count(),
                           static_cast<std::uint64_t>(messages));
    traffic.set_job(shape.job);
    contender.produce(traffic);
    traffic.finish_sending();
    // Only a long backlog leaves background work.
    if (messages > 4'096) pause_until_idle();
    Sample sample = empty(traffic);
    (void)traffic.lifecycle_rate();  // Checks that each message arrived exactly once.
    peers::expect_depth(contender, 0);
    const double wanted = std::min(sample.value * seconds, max_messages);
    if (2 * messages >= wanted) return sample;
    messages = wanted;
  }
}

}  // namespace

Sample blocking_sends(peers::BlockingContender& contender, const Shape& shape, double seconds,
                      const NodeCounters* counters) {
  const std::string body = peers::random_body(shape.body_bytes);
  std::vector<std::unique_ptr<peers::BlockingClient>> clients;
  while (clients.size() < shape.threads) clients.push_back(contender.connect());
  const Repeated sent = repeat_on_threads(shape.threads, seconds, counters,
                                          [&](std::size_t thread) { clients[thread]->send(body); });
  peers::verify_and_purge(contender, sent.messages);
  return sent.sample;
}

Sample blocking_cycles(peers::PeerqContender& contender, const Shape& shape, double seconds) {
  std::vector<std::string> bodies(shape.threads, peers::random_body(shape.body_bytes));
  std::atomic<std::uint64_t> next_number{0};
  // The hashes of the numbers sent, minus those of the numbers received.
  std::atomic<std::uint64_t> balance{0};
  const Repeated cycles = repeat_on_threads(shape.threads, seconds, nullptr, [&](std::size_t thread) {
    const std::uint64_t sent = next_number++;
    std::memcpy(bodies[thread].data(), &sent, sizeof sent);
    contender.send(bodies[thread]);
    const Delivery delivery = receive_one(contender.queue());
    if (delivery.body().size() != shape.body_bytes) throw CannotMeasure("a body has the wrong size");
    std::uint64_t received = 0;
    std::memcpy(&received, delivery.body().data(), sizeof received);
    delivery.erase().value();
    balance += mixed(sent) - mixed(received);
  });
  if (balance != 0) throw CannotMeasure("messages were lost or duplicated");
  peers::expect_depth(contender, 0);
  return cycles.sample;
}

Sample blocking_lifecycle(peers::BlockingContender& contender, std::size_t body_bytes, double seconds,
                          const NodeCounters* counters) {
  auto client = contender.connect();
  const Stopwatch stopwatch(counters);
  peers::Traffic traffic(body_bytes, seconds);
  peers::run_producer_and_consumer(
      contender, traffic, [&] { contender.produce(traffic); },
      [&] {
        while (traffic.receiving()) client->receive_then_delete(peers::receive_batch, traffic);
      });
  Sample sample = stopwatch.rate_of(traffic.sent());
  sample.value = traffic.lifecycle_rate();  // This ends at the last delete, before the checks.
  return sample;
}

Sample blocking_sends_with_consumer(peers::Contender& contender, const Shape& shape, double seconds) {
  peers::Traffic traffic(shape.body_bytes, seconds);
  const auto produce = [&] {
    while (traffic.sending()) contender.send(traffic.next_body());
  };
  peers::run_producer_and_consumer(contender, traffic, produce, [&] { contender.consume(traffic); });
  return {traffic.lifecycle_rate()};
}

Sample consumer_on_backlog(peers::PeerqContender& contender, const Shape& shape, double seconds,
                           const NodeCounters* counters) {
  const ConsumerOptions options{.concurrency = static_cast<std::uint32_t>(shape.threads),
                                .prefetch = shape.prefetch};
  return with_backlog(contender, shape, seconds, [&](peers::Traffic& traffic) {
    std::mutex mutex;
    std::condition_variable drained;
    std::uint64_t handled = 0;
    const Stopwatch stopwatch(counters);
    Consumer consumer(contender.queue(), options, [&](const Delivery& delivery) {
      const std::lock_guard lock(mutex);
      traffic.count_received(delivery.body());
      if (++handled == traffic.sent()) drained.notify_one();
    });
    {
      std::unique_lock lock(mutex);
      drained.wait_for(lock, peers::stall_limit, [&] { return handled >= traffic.sent(); });
    }
    consumer.stop();  // Returns when every handled message is deleted.
    consumer.status().value();
    traffic.count_deleted(handled);
    return stopwatch.rate_of(handled);
  });
}

Sample batches_on_backlog(peers::Contender& contender, const Shape& shape, double seconds) {
  return with_backlog(contender, shape, seconds, [&](peers::Traffic& traffic) {
    const Stopwatch stopwatch(nullptr);
    contender.consume(traffic);
    return stopwatch.rate_of(traffic.sent());
  });
}

Sample jobs_alone(std::chrono::microseconds job, double seconds) {
  const Stopwatch stopwatch(nullptr);
  std::uint64_t jobs = 0;
  for (const auto end = after_seconds(seconds); Clock::now() < end; ++jobs) peers::run_job(job);
  return stopwatch.rate_of(jobs);
}

}  // namespace peerq::bench::everyday
