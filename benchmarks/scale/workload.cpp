#include "benchmarks/scale/workload.hpp"

#include <algorithm>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "benchmarks/support/session.hpp"

namespace peerq::bench::scale {

namespace {

constexpr std::uint32_t bulk_batch = 250;
constexpr std::size_t bulk_threads = 4;
/// A disk can be full only until its next checkpoint.
constexpr auto full_after = std::chrono::seconds(3);

double milliseconds_since(Clock::time_point begin) { return 1e3 * seconds_since(begin); }

void on_bulk_threads(const std::function<void(std::size_t)>& work) {
  std::vector<std::future<void>> threads;
  for (std::size_t i = 0; i < bulk_threads; ++i) threads.push_back(std::async(std::launch::async, work, i));
  for (auto& thread : threads) thread.get();
}

/// Returns how many messages were acknowledged. A shard whose followers are full cannot commit, so its sends
/// fail in other ways than with `storage_full`.
std::uint64_t offer_batch(const Queue& queue, Ledger& ledger, std::uint64_t count) {
  std::vector<Message> messages;
  while (messages.size() < count) messages.push_back(ledger.next(0));
  const auto results = queue.send_each(messages);
  std::uint64_t stored = 0;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    const Error error = results ? (*results)[i].error() : results.error();
    if (error == errc::storage_full || error == errc::no_quorum) continue;
    // A retry was refused. The message is not counted, although its first attempt may have stored it.
    if (error == errc::outcome_unknown && error.detail.contains("storage_full")) continue;
    if (error != errc::ok) throw CannotMeasure(error.text());
    ledger.acknowledge(messages[i]);
    ++stored;
  }
  return stored;
}

}  // namespace

void send_batch(const Queue& queue, std::span<const Message> messages, Ledger& ledger) {
  const auto results = queue.send_each(messages).value();
  for (std::size_t i = 0; i < messages.size(); ++i) {
    if (!results[i]) throw CannotMeasure("a send failed: " + results[i].error().text());
    ledger.acknowledge(messages[i]);
  }
}

void settle_batch(const Queue& queue, std::span<const Delivery> deliveries, Ledger& ledger) {
  ledger.receive(deliveries);
  const auto results = queue.erase(deliveries).value();
  for (const auto& result : results) {
    if (!result) throw CannotMeasure("a delete failed: " + result.error().text());
  }
}

Workload::Workload(std::vector<Queue> handles, const WorkloadOptions& options)
    : handles_(std::move(handles)),
      options_(options),
      ledger_(std::max(options.groups, handles_.size()), options.body_bytes, options.groups != 0) {
  for (std::size_t worker = 0; worker < handles_.size(); ++worker)
    workers_.push_back(std::async(std::launch::async, &Workload::work, this, worker));
}

/// Of n workers, worker w sends in turn to the streams w, w + n, w + 2n and so on.
void Workload::work(std::size_t worker) {
  const std::size_t workers = handles_.size();
  std::size_t stream = worker;
  std::vector<Message> messages(options_.batch);
  // Paced workers start at different times.
  Clock::time_point due = Clock::now() + std::chrono::microseconds(options_.period) * worker / workers;
  do {
    std::this_thread::sleep_until(due);
    due += options_.period;
    for (Message& message : messages) {
      message = ledger_.next(stream);
      stream = stream + workers < options_.groups ? stream + workers : worker;
    }
    const auto begin = Clock::now();
    send_batch(handles_[worker], messages, ledger_);
    const double send_ms = milliseconds_since(begin);
    consume(handles_[worker], messages.size());
    const std::lock_guard lock(mutex_);
    longest_ = {std::max(longest_.send_ms, send_ms), std::max(longest_.cycle_ms, milliseconds_since(begin))};
  } while (!is_stopping_);
}

void Workload::consume(const Queue& queue, std::size_t count) {
  while (count != 0) {
    const auto deliveries =
        queue.receive({.max_messages = static_cast<std::uint32_t>(count), .wait = std::chrono::seconds(20)})
            .value();
    if (deliveries.empty()) throw CannotMeasure("an acknowledged message was not delivered within 20 s");
    settle_batch(queue, deliveries, ledger_);
    deleted_ += deliveries.size();
    count -= deliveries.size();
  }
}

double Workload::rate(std::chrono::milliseconds window) const {
  const auto begin = Clock::now();
  const std::uint64_t before = deleted_;
  std::this_thread::sleep_for(window);
  return static_cast<double>(deleted_ - before) / seconds_since(begin);
}

LongestWaits Workload::finish() {
  is_stopping_ = true;
  for (auto& worker : workers_) worker.get();
  ledger_.check_complete();
  return longest_;
}

std::uint64_t fill_queues(std::span<const Queue> queues, Ledger& ledger, std::uint64_t messages) {
  std::atomic<std::size_t> turn{0};
  std::atomic<std::uint64_t> stored{0};
  std::atomic<Clock::time_point> stored_at{Clock::now()};
  on_bulk_threads([&](std::size_t thread) {
    for (std::uint64_t left = (messages + thread) / bulk_threads; left != 0;) {
      const std::uint64_t count =
          offer_batch(queues[turn++ % queues.size()], ledger, std::min<std::uint64_t>(left, bulk_batch));
      left -= count;
      stored += count;
      if (count != 0) {
        stored_at = Clock::now();
      } else if (Clock::now() - stored_at.load() >= full_after) {
        return;
      } else {
        std::this_thread::sleep_for(std::chrono::milliseconds(20));
      }
    }
  });
  return stored;
}

void drain_queues(std::span<const Queue> queues, Ledger& ledger) {
  on_bulk_threads([&](std::size_t thread) {
    for (std::size_t i = 0; i < queues.size(); ++i) {
      const Queue& queue = queues[(i + thread * queues.size() / bulk_threads) % queues.size()];
      for (auto got = queue.receive({.max_messages = bulk_batch}).value(); !got.empty();
           got = queue.receive({.max_messages = bulk_batch}).value())
        settle_batch(queue, got, ledger);
    }
  });
  ledger.check_complete();
}

}  // namespace peerq::bench::scale
