#include "benchmarks/support/many_sends.hpp"

#include <atomic>
#include <memory>
#include <semaphore>
#include <string>
#include <thread>
#include <vector>

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

constexpr std::size_t sent_bytes = 1024;

/// One thread's part. Each completion notes how long its send took.
class Sender {
 public:
  Sender(const Queue& queue, std::size_t messages, std::size_t outstanding)
      : queue_(&queue),
        outstanding_(outstanding),
        took_(messages),
        slots_(std::make_shared<std::counting_semaphore<>>(static_cast<std::ptrdiff_t>(outstanding))) {}

  void run(const std::string& body) {
    for (Clock::duration& took : took_) {
      slots_->acquire();
      queue_->send_async(
          body, {},
          [this, slots = slots_, begin = Clock::now(), &took](const Result<Sent>& sent) {
            took = Clock::now() - begin;
            if (!sent) failed_ = true;
            slots->release();
          },
          RunOn::any_thread);
    }
    for (std::size_t i = 0; i < outstanding_; ++i) slots_->acquire();
  }

  /// **Errors** throws CannotMeasure when a send failed.
  void add_to(Latencies& latencies) const {
    if (failed_) throw CannotMeasure("a send failed");
    for (const Clock::duration took : took_) latencies.add(took);
  }

 private:
  const Queue* queue_;
  std::size_t outstanding_;
  std::vector<Clock::duration> took_;
  std::shared_ptr<std::counting_semaphore<>> slots_;
  std::atomic<bool> failed_{false};
};

}  // namespace

Latencies send_singly(const Queue& queue, std::size_t messages) {
  const std::string body(sent_bytes, 'b');
  Latencies out(messages);
  for (std::size_t i = 0; i < messages; ++i) {
    const auto begin = Clock::now();
    queue.send(body).value();
    out.add(Clock::now() - begin);
  }
  return out;
}

double send_many(const Queue& queue, const ManySends& many, Latencies& latencies) {
  const std::string body(sent_bytes, 'b');
  std::vector<std::unique_ptr<Sender>> senders;
  for (std::size_t i = 0; i < many.threads; ++i) {
    senders.push_back(
        std::make_unique<Sender>(queue, many.messages / many.threads, many.outstanding / many.threads));
  }
  const auto begin = Clock::now();
  std::vector<std::thread> threads;
  threads.reserve(senders.size());
  for (auto& sender : senders) threads.emplace_back([&] { sender->run(body); });
  for (std::thread& thread : threads) thread.join();
  const double seconds = seconds_since(begin);
  for (const auto& sender : senders) sender->add_to(latencies);
  if (queue.purge().value() != many.messages) throw CannotMeasure("a message was lost");
  return static_cast<double>(many.messages) / seconds;
}

}  // namespace peerq::bench
