#include "numbers.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "content.hpp"

namespace compatibility::numbers {

namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

peerq::Message message_of(std::uint64_t number) {
  return {.body = std::to_string(number), .options = {.group_id = fmt::format("group{}", number % groups)}};
}

template <class T>
void require_all(const peerq::Result<std::vector<peerq::Result<T>>>& results) {
  for (const peerq::Result<T>& result : results.value()) result.value();
}

class Producer {
 public:
  Producer(peerq::QueueService& service, std::uint64_t first)
      : queue_(service.open_queue(queue_name).value()), next_(first) {}

  void send_one() {
    recent_.push_back({take_number(), Clock::now()});
    send_with_id(recent_.back().number, false);
  }

  void send_batch() {
    std::vector<peerq::Message> batch(8);
    for (peerq::Message& message : batch) message = message_of(take_number());
    const auto begin = Clock::now();
    require_all(send_each(queue_, batch));
    note_duration(begin);
  }

  /// After a stall, the id of an older send may have expired.
  void repeat_recent() {
    for (; !recent_.empty() && Clock::now() - recent_.front().at >= 1s; recent_.pop_front()) {
      if (Clock::now() - recent_.front().at < 5s) send_with_id(recent_.front().number, true);
    }
  }

  void print_summary() const {
    fmt::print("end {} calls {} before_ms {} longest_ms {}\n", next_, calls_, before_.count(),
               longest_.count());
  }

 private:
  struct Recent {
    std::uint64_t number = 0;
    Clock::time_point at;
  };

  std::uint64_t take_number() {
    next_ += producers;
    return next_ - producers;
  }

  void send_with_id(std::uint64_t number, bool is_repeat) {
    peerq::Message message = message_of(number);
    message.options.deduplication_id = "id" + message.body;
    const auto begin = Clock::now();
    const peerq::Sent sent = queue_.send(message.body, message.options).value();
    note_duration(begin);
    if (sent.deduplicated != is_repeat) {
      throw std::runtime_error(is_repeat ? "the repeat of message " + message.body + " was stored again"
                                         : "message " + message.body + " was taken for a duplicate");
    }
  }

  void note_duration(Clock::time_point begin) {
    const auto took = std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - begin);
    ++calls_;
    if (!spreading_since_ && std::filesystem::exists(spreading_file)) spreading_since_ = begin;
    std::chrono::milliseconds& longest = spreading_since_ ? longest_ : before_;
    longest = std::max(longest, took);
    if (spreading_since_ && took >= 500ms)
      fmt::print("{} s into the spreading, a send took {} ms\n", (begin - *spreading_since_) / 1s,
                 took.count());
  }

  const peerq::Queue queue_;
  std::uint64_t next_;
  /// The single sends that have yet to be repeated.
  std::deque<Recent> recent_;
  std::uint64_t calls_ = 0;
  std::optional<Clock::time_point> spreading_since_;
  std::chrono::milliseconds before_{0};
  std::chrono::milliseconds longest_{0};
};

}  // namespace

void fill(peerq::QueueService& service, std::uint64_t count) {
  const peerq::Queue queue = service.create_queue(queue_name, {.type = peerq::QueueType::fifo}).value();
  for (std::uint64_t number = 0; number < count;) {
    std::vector<peerq::Message> batch;
    while (batch.size() < 1'000 && number < count) batch.push_back(message_of(number++));
    require_all(send_each(queue, batch));
  }
}

void produce(peerq::QueueService& service, std::uint64_t first) {
  Producer producer(service, first);
  while (!std::filesystem::exists(stop_producers_file)) {
    producer.send_one();
    producer.send_batch();
    producer.repeat_recent();
    std::this_thread::sleep_for(20ms);
  }
  producer.print_summary();
}

void consume(peerq::QueueService& service) {
  const peerq::Queue queue = service.open_queue(queue_name).value();
  std::ofstream history(history_file, std::ios::app);
  while (!std::filesystem::exists(stop_consumers_file)) {
    const bool is_slow = !std::filesystem::exists(full_speed_file);
    const auto batch = queue.receive({.max_messages = is_slow ? 2U : 250U, .wait = 200ms}).value();
    if (batch.empty()) continue;
    // A batch fits into the stream's buffer, so it is appended by one write.
    for (const peerq::Delivery& delivery : batch) history << delivery.body() << '\n';
    if (!history.flush()) throw std::runtime_error("cannot write the history");
    if (is_slow) std::this_thread::sleep_for(300ms);
    require_all(queue.erase(batch));
  }
}

}  // namespace compatibility::numbers
