// Makes rounds of blocking sends, receives and deletes, or of a default consumer, whose costs
// count_life_cycle.py counts.

#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <future>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"

namespace {

constexpr std::uint32_t batch_size = 64;
constexpr std::uint32_t drain_batch_size = 128;
constexpr std::size_t backlog_batches = 31;  // about 2,000 messages
constexpr std::uint64_t groups = 100'000;
/// Under callgrind on a busy machine, a checkpoint can outlast the default limits.
constexpr auto time_limit = std::chrono::minutes(5);

using Batches = std::vector<std::vector<peerq::Message>>;

/// What a round counts. With a `consumer` or a `drain`, its batches are sent before it begins.
enum class Round : std::uint8_t { life_cycles, consumer, drain };

constexpr std::int64_t second_ns = 1'000'000'000;
/// A consumer's window follows the time that its jobs take, which callgrind and the machine's load would
/// change. So while it runs, the library's steady clock advances only by this much with each reading.
constexpr std::int64_t tick_ns = 100;
/// The time of that clock, or 0 while it is the real one.
std::atomic<std::int64_t> ticking_time_ns{0};

/// A trace of the system calls shows where the round begins and ends.
void run_consumer(const peerq::Queue& queue, int messages, int sends, const std::string& body) {
  (void)::getppid();
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  ticking_time_ns = now.tv_sec * second_ns + now.tv_nsec;
  std::promise<void> all_handled;
  peerq::Consumer consumer(queue, [&](const peerq::Delivery&) {
    if (--messages == 0) all_handled.set_value();
  });
  for (int sent = 0; sent < sends; ++sent) queue.send(body).value();
  all_handled.get_future().wait();
  consumer.stop();
  ticking_time_ns = 0;
  (void)::getppid();
}

void receive_and_delete(const peerq::Queue& queue, std::uint32_t count) {
  const auto deliveries = queue.receive({.max_messages = count}).value();
  if (deliveries.size() != count) throw std::runtime_error("a message that was sent did not arrive");
  queue.erase(deliveries).value();
}

void drain(const peerq::Queue& queue, std::uint32_t messages) {
  for (std::uint32_t done = 0; done < messages; done += drain_batch_size)
    receive_and_delete(queue, drain_batch_size);
}

}  // namespace

/// Takes the place of the C library's function for the whole process.
extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t clock, timespec* time) noexcept {
  for (std::int64_t now = ticking_time_ns; now != 0 && clock == CLOCK_BOOTTIME;) {
    if (!ticking_time_ns.compare_exchange_weak(now, now + tick_ns)) continue;
    *time = {.tv_sec = now / second_ns, .tv_nsec = now % second_ns};
    return 0;
  }
  return static_cast<int>(::syscall(SYS_clock_gettime, clock, time));
}

/// Makes single calls without batches or a backlog. Callgrind finds this function by its name.
extern "C" [[gnu::noinline]] void counted_round(const peerq::Queue& queue, const std::string& body,
                                                int cycles, const Batches& batches, Round kind) {
  if (kind == Round::consumer) return run_consumer(queue, cycles, batches.empty() ? cycles : 0, body);
  if (kind == Round::drain) return drain(queue, static_cast<std::uint32_t>(cycles));
  for (int cycle = 0; cycle < cycles && batches.empty(); ++cycle) {
    queue.send(body).value();
    const auto deliveries = queue.receive({}).value();
    if (deliveries.size() != 1) throw std::runtime_error("a message that was sent did not arrive");
    deliveries.front().erase().value();
  }
  for (const auto& batch : batches) {
    queue.send_each(batch).value();
    receive_and_delete(queue, batch_size);
  }
}

namespace {

struct Plan {
  std::string directory;
  peerq::Durability durability;
  std::size_t body_bytes;
  int idle_queues;
  int rounds;
  int cycles;
  bool has_batches;
  Round round;
  peerq::QueueType type;
};

/// A FIFO message gets a random group whose name is as long as a UUID, and a deduplication id of 39 digits.
Batches make_batches(const Plan& plan, std::size_t count, std::mt19937_64& random) {
  Batches batches(plan.has_batches ? count : 0);
  for (auto& batch : batches) {
    batch.resize(batch_size, {std::string(plan.body_bytes, 'x')});
    if (plan.type != peerq::QueueType::fifo) continue;
    for (peerq::Message& message : batch) {
      message.options.group_id = std::to_string(random() % groups);
      message.options.group_id.resize(32, '-');
      std::string& id = message.options.deduplication_id;
      while (id.size() < 39) id += static_cast<char>('0' + random() % 10);
    }
  }
  return batches;
}

template <class Service>
void run_rounds(const Plan& plan) {
  Service service =
      Service::open({.data_dir = plan.directory, .call_timeout = time_limit, .allow_memory_queues = true})
          .value();
  const peerq::QueueOptions options{.type = plan.type, .durability = plan.durability};
  for (int number = 0; number < plan.idle_queues; ++number) {
    service.create_queue("idle-" + std::to_string(number), options).value();
  }
  const peerq::Queue queue = service.create_queue("busy", options).value();
  const std::string body(plan.body_bytes, 'x');
  std::mt19937_64 random(1);
  const bool sends_first = plan.round != Round::life_cycles;
  for (const auto& batch : make_batches(plan, sends_first ? 0 : backlog_batches, random))
    queue.send_each(batch).value();
  for (int round = 0; round < plan.rounds; ++round) {
    const Batches batches = make_batches(plan, plan.cycles / batch_size, random);
    if (sends_first) {
      for (const auto& batch : batches) queue.send_each(batch).value();
    }
    counted_round(queue, body, plan.cycles, batches, plan.round);
  }
  service.close(time_limit).value();
}

Round round_of(const std::string& calls) {
  if (calls == "consumer" || calls == "threads") return Round::consumer;
  return calls == "drain" ? Round::drain : Round::life_cycles;
}

}  // namespace

int main(int count, char** words) try {
  const std::vector<std::string> arguments(words + 1, words + count);
  if (arguments.size() != 8) {
    std::fputs(
        "usage: life_cycles node|client DIRECTORY memory|sync BODY_BYTES IDLE_QUEUES ROUNDS CYCLES "
        "single|batches|fifo-batches|drain|consumer|threads\n",
        stderr);
    return 2;
  }
  const Plan plan{
      .directory = arguments[1],
      .durability = arguments[2] == "memory" ? peerq::Durability::memory : peerq::Durability::sync,
      .body_bytes = std::stoul(arguments[3]),
      .idle_queues = std::stoi(arguments[4]),
      .rounds = std::stoi(arguments[5]),
      .cycles = std::stoi(arguments[6]),
      .has_batches = arguments[7] != "single" && arguments[7] != "threads",
      .round = round_of(arguments[7]),
      .type = arguments[7] == "fifo-batches" ? peerq::QueueType::fifo : peerq::QueueType::standard};
  if (arguments[0] == "client") {
    run_rounds<peerq::Client>(plan);
  } else {
    run_rounds<peerq::Node>(plan);
  }
} catch (const std::exception& error) {
  std::fprintf(stderr, "life_cycles: %s\n", error.what());
  return 1;
}
