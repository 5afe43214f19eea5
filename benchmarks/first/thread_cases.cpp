// Producer threads make blocking sends, and a consumer thread takes the messages. The floor is a `std::deque`
// with a mutex and a condition variable, unless the name of the case ends with another.
//
// `threads/client`, `threads/16-slots` and `threads/sync` use `Client::open`, and `threads/moodycamel`
// measures that lock-free queue instead of peerq. In `batches`, a thread receives and deletes up to 64
// messages at a time. The backlog of each side is limited to 16 MiB, or to 512 KiB if the jobs take time.

#include <blockingconcurrentqueue.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <future>
#include <mutex>
#include <thread>

#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"
#include "peerq/consumer.hpp"

namespace peerq::bench::first {

namespace {

using namespace std::chrono_literals;
using everyday::Sample;
using everyday::Shape;

/// Runs the producers of one round, and counts what the consumer receives.
class ThreadRound {
 public:
  ThreadRound(const Shape& shape, double seconds)
      : shape_(shape), seconds_(seconds), body_(peers::random_body(shape.body_bytes)) {}

  const Shape& shape() const noexcept { return shape_; }

  /// Runs the message's job. For one thread at a time.
  void count(std::string_view body) noexcept {
    peers::run_job(shape_.job);
    const std::uint64_t bytes = received_bytes_.load(std::memory_order_relaxed) + body.size();
    received_bytes_.store(bytes, std::memory_order_relaxed);
  }

  /// Sends until the time is up. The rate includes the time until the last message has arrived.
  template <class Send>
  Sample produce(const Send& send) {
    const everyday::Stopwatch stopwatch(nullptr);
    const Clock::time_point end = everyday::after_seconds(seconds_);
    std::vector<std::future<void>> producers;
    while (producers.size() < shape_.threads) {
      producers.push_back(std::async(std::launch::async, [&] { send_until(end, send); }));
    }
    for (auto& producer : producers) producer.get();
    await_backlog(0);
    if (received_bytes_ != sent_bytes_) throw CannotMeasure("messages were duplicated");
    return stopwatch.rate_of(sent_bytes_ / body_.size());
  }

 private:
  /// Reading the clock and the counters for every message would slow the deque down.
  static constexpr std::size_t sends_between_checks = 128;

  template <class Send>
  void send_until(Clock::time_point end, const Send& send) {
    const std::uint64_t max_backlog_bytes = shape_.job == 0us ? 16 << 20 : 512 << 10;
    while (Clock::now() < end) {
      for (std::size_t i = 0; i < sends_between_checks; ++i) send(body_);
      sent_bytes_ += sends_between_checks * body_.size();
      await_backlog(max_backlog_bytes);
    }
  }

  void await_backlog(std::uint64_t bytes) const {
    const Clock::time_point give_up = Clock::now() + peers::stall_limit;
    while (sent_bytes_ > received_bytes_ + bytes) {
      if (Clock::now() > give_up) throw CannotMeasure("a message that was sent did not arrive");
      std::this_thread::sleep_for(std::chrono::microseconds(200));
    }
  }

  /// The consumer writes this for every message, so the other fields are in another cache line.
  alignas(64) std::atomic<std::uint64_t> received_bytes_{0};
  alignas(64) std::atomic<std::uint64_t> sent_bytes_{0};
  Shape shape_;
  double seconds_;
  std::string body_;
};

/// Has the calls of moodycamel's queue.
class LockedDeque {
 public:
  void enqueue(std::string body) {
    {
      const std::lock_guard lock(mutex_);
      bodies_.push_back(std::move(body));
    }
    filled_.notify_one();
  }

  void wait_dequeue(std::string& body) {
    std::unique_lock lock(mutex_);
    filled_.wait(lock, [this] { return !bodies_.empty(); });
    body = std::move(bodies_.front());
    bodies_.pop_front();
  }

 private:
  std::mutex mutex_;
  std::condition_variable filled_;
  std::deque<std::string> bodies_;
};

template <class Container>
Sample through_container(const Shape& shape, double seconds) {
  ThreadRound round(shape, seconds);
  Container container;
  const std::jthread consumer([&](const std::stop_token& stop) {
    const std::stop_callback wake(stop, [&] { container.enqueue(std::string()); });
    for (;;) {
      std::string body;
      container.wait_dequeue(body);
      if (body.empty()) return;
      round.count(body);
    }
  });
  return round.produce([&](const std::string& body) { container.enqueue(body); });
}

Sample produce_for(const Queue& queue, ThreadRound& round) {
  return round.produce([&](const std::string& body) { queue.send(body).value(); });
}

Sample through_consumer(const Queue& queue, ThreadRound& round) {
  Consumer consumer(queue, {.prefetch = round.shape().prefetch},
                    [&](const Delivery& delivery) { round.count(delivery.body()); });
  Sample sample = produce_for(queue, round);
  consumer.stop();
  consumer.status().value();
  return sample;
}

/// After an error the consumer ends, and the producers report the missing messages.
Sample through_batches(const Queue& queue, ThreadRound& round) {
  const std::jthread consumer([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const auto batch = queue.receive({.max_messages = 64, .wait = std::chrono::milliseconds(20)});
      if (!batch) return;
      if (batch->empty()) continue;
      if (!queue.erase(*batch)) return;
      for (const Delivery& delivery : *batch) round.count(delivery.body());
    }
  });
  return produce_for(queue, round);
}

enum class ThreadFloor : std::uint8_t { deque, one_at_a_time, node, sqlite };

struct ThreadCase {
  const char* name;
  Durability durability;
  Sample (*measure)(const Queue& queue, ThreadRound& round);
  /// 0: none.
  double target;
  ThreadFloor floor = ThreadFloor::deque;
  Shape shape = {1, 100};
  std::size_t idle_queues = 0;
  /// If set, a sender waits while the queue holds this many messages.
  std::optional<std::uint64_t> slots = {};
};

constexpr Shape jobs_of_10us{1, 100, 10us};

constexpr ThreadCase node_thread_cases[] = {
    {"threads/memory/consumer", Durability::memory, through_consumer, 0.12},
    {"threads/memory/one-at-a-time", Durability::memory, through_consumer, 1.4, ThreadFloor::one_at_a_time},
    {"threads/memory/10us/consumer", Durability::memory, through_consumer, 0.85, ThreadFloor::deque,
     jobs_of_10us},
    {"threads/memory/batches", Durability::memory, through_batches, 0.25},
    {"threads/interval/consumer", Durability::interval, through_consumer, 0.06},
    {"threads/interval/batches", Durability::interval, through_batches, 0.12},
    {"threads/16KiB/consumer", Durability::memory, through_consumer, 0.12, ThreadFloor::deque, {1, 16 << 10}},
    {"threads/producers-8/consumer",
     Durability::memory,
     through_consumer,
     0.12,
     ThreadFloor::deque,
     {8, 100}},
    {"threads/idle-queues/consumer",
     Durability::memory,
     through_consumer,
     0.12,
     ThreadFloor::deque,
     {1, 100},
     1'000}};

constexpr ThreadCase client_thread_cases[] = {
    {"threads/client/consumer", Durability::memory, through_consumer, 0},
    {"threads/client/node", Durability::memory, through_consumer, 0.9, ThreadFloor::node},
    {"threads/client/10us/consumer", Durability::memory, through_consumer, 0, ThreadFloor::deque,
     jobs_of_10us},
    {"threads/client/10us/node", Durability::memory, through_consumer, 0.9, ThreadFloor::node, jobs_of_10us},
    {"threads/16-slots/one-at-a-time",
     Durability::memory,
     through_consumer,
     0.95,
     ThreadFloor::one_at_a_time,
     {1, 100},
     0,
     16},
    {"threads/sync/one-at-a-time", Durability::sync, through_consumer, 0.95, ThreadFloor::one_at_a_time},
    {"threads/sync/sqlite-128", Durability::sync, through_consumer, 0, ThreadFloor::sqlite}};

QueueOptions queue_options_of(const ThreadCase& row) {
  QueueOptions options{.durability = row.durability};
  options.max_messages = row.slots;
  if (row.slots) options.overflow = Overflow::block;
  return options;
}

/// The queue of a case, in a new directory that a `Node` or a `Client` has opened.
template <class Service>
class ThreadQueue {
 public:
  ThreadQueue(const Settings& settings, std::string_view name, const ThreadCase& row)
      : row_(row),
        folder_(settings.data, name),
        service_(
            Service::open({.data_dir = (folder_ / "data").string(), .allow_memory_queues = true}).value()),
        contender_(service_.create_queue("first", queue_options_of(row)).value()) {
    add_idle_queues(service_, row.idle_queues, row.durability);
  }

  Sample operator()(double seconds) {
    ThreadRound round(row_.shape, seconds);
    Sample sample = row_.measure(contender_.queue(), round);
    peers::expect_depth(contender_, 0);
    return sample;
  }

 private:
  ThreadCase row_;
  ScratchFolder folder_;
  Service service_;
  peers::PeerqContender contender_;
};

void compare_with_deque(Session& session, const ThreadCase& row, const everyday::Side& ours) {
  everyday::compare(session, {suite_name, row.name, "messages/s", "std::deque with a mutex", row.target},
                    Kind::rate, ours,
                    [&](double seconds) { return through_container<LockedDeque>(row.shape, seconds); });
}

template <class Service>
void run_thread_case(Session& session, ThreadCase row) {
  if (!session.begins(row.name)) return;
  ThreadQueue<Service> ours(session.settings(), "threads", row);
  const auto compare_with = [&](const char* name, const everyday::Side& floor,
                                decltype(Case::versions) versions = {}) {
    everyday::compare(session, {suite_name, row.name, "messages/s", name, row.target, std::move(versions)},
                      Kind::rate, std::ref(ours), floor);
  };
  switch (row.floor) {
    case ThreadFloor::deque: return compare_with_deque(session, row, std::ref(ours));
    case ThreadFloor::one_at_a_time: {
      row.shape.prefetch = 0;
      ThreadQueue<Service> floor(session.settings(), "floor", row);
      return compare_with(one_at_a_time_floor, std::ref(floor));
    }
    case ThreadFloor::node: {
      ThreadQueue<Node> floor(session.settings(), "floor", row);
      return compare_with("Node::open", std::ref(floor));
    }
    case ThreadFloor::sqlite: {
      const auto sqlite = peers::start_sqlite(session.settings());
      return compare_with(
          "SQLite (WAL, FULL), 128 rows",
          [&](double seconds) { return everyday::blocking_sends_with_consumer(*sqlite, row.shape, seconds); },
          {{"floor_version", sqlite->version()}});
    }
  }
}

}  // namespace

void run_thread_cases(Session& session) {
  for (const ThreadCase& row : node_thread_cases) run_thread_case<Node>(session, row);
  for (const ThreadCase& row : client_thread_cases) run_thread_case<Client>(session, row);

  const ThreadCase lock_free{"threads/moodycamel", Durability::memory, nullptr, 0};
  if (!session.begins(lock_free.name)) return;
  compare_with_deque(session, lock_free, [&](double seconds) {
    return through_container<moodycamel::BlockingConcurrentQueue<std::string>>(lock_free.shape, seconds);
  });
}

}  // namespace peerq::bench::first
