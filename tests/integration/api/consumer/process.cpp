// A consumer and its process: crashes, exit(), idle threads and signals.

#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <map>
#include <optional>
#include <thread>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/latch.hpp"

namespace peerq::test {
namespace {

constexpr int ended_by_user_code = 42;

/// Runs the hidden test case below in a new process, and returns its exit status or -1.
int run_consumer_child(const std::string& role, const std::string& directory) {
  std::array<std::string, 4> words{"/proc/self/exe", "[consumer_child]", "PEERQ_TEST_ROLE=" + role,
                                   "PEERQ_TEST_DIRECTORY=" + directory};
  std::array<char*, 3> arguments{words[0].data(), words[1].data(), nullptr};
  std::vector<char*> variables{words[2].data(), words[3].data()};
  for (char** variable = environ; *variable != nullptr; ++variable) variables.push_back(*variable);
  variables.push_back(nullptr);
  pid_t child = 0;
  REQUIRE(::posix_spawn(&child, arguments[0], nullptr, nullptr, arguments.data(), variables.data()) == 0);
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

void consume_until_crash(const std::string& directory, const ConsumerOptions& options) {
  auto node = Node::open({.data_dir = directory}).value();
  auto queue = node.open_queue("jobs").value();
  const Consumer consumer(queue, options, [&](const Delivery& delivery) {
    // The healthy jobs take longer, so any that run beside the poison die with it.
    if (options.concurrency > 1) std::this_thread::sleep_for(delivery.body() == "poison" ? 20ms : 200ms);
    if (delivery.body() == "poison") ::_exit(ended_by_user_code);
  });
  const bool is_drained = eventually([&] {
    const auto statistics = queue.statistics().value();
    return statistics.ready + statistics.in_flight == 0;
  });
  ::_exit(is_drained ? 0 : 1);
}

/// Calls exit() from user code, which then destroys a static consumer and node.
void exit_from(const std::string& place, const std::string& directory) {
  static Node node = Node::open({.data_dir = directory}).value();
  static std::optional<Consumer> consumer;
  static Latch constructed(1);
  const auto leave = [](const auto&) {
    constructed.wait();
    std::exit(ended_by_user_code);  // NOLINT(concurrency-mt-unsafe)
  };
  auto queue = node.create_queue("jobs").value();
  (void)queue.send("job");
  consumer.emplace(queue, ConsumerOptions{.concurrency = 2, .on_error = leave},
                   [=](const Delivery& delivery) {
                     if (place == "handler") leave(delivery);
                     return place == "on_error" ? retry_in(Milliseconds::max()) : done;
                   });
  if (place == "callback") queue.send_async("more", {}, leave);
  constructed.count_down();
  for (;;) ::pause();
}

TEST_CASE("child process of the consumer tests", "[.][consumer_child]") {
  const char* const role = std::getenv("PEERQ_TEST_ROLE");            // NOLINT(concurrency-mt-unsafe)
  const char* const directory = std::getenv("PEERQ_TEST_DIRECTORY");  // NOLINT(concurrency-mt-unsafe)
  REQUIRE((role != nullptr && directory != nullptr));
  ::alarm(wait_limit.count());
  if (std::string_view(role) == "crash") consume_until_crash(directory, {.prefetch = 8});
  if (std::string_view(role) == "concurrent crash") consume_until_crash(directory, {.concurrency = 4});
  if (std::string_view(role) == "default crash") consume_until_crash(directory, {});
  exit_from(role, directory);
}

/// Sends the jobs to the queue `jobs`, whose consumer then crashes until the poison has used its attempts.
/// Returns the node after a last consumer has drained the queue.
Node after_crashes(const TemporaryDirectory& directory, const std::string& role, QueueOptions options,
                   const std::vector<Message>& jobs) {
  const std::string data = directory.inside("data");
  options.visibility_timeout = 2s;
  {
    auto node = Node::open({.data_dir = data}).value();
    REQUIRE(make_queue(node, "jobs", options).send_all(jobs));
    REQUIRE(node.close());
  }
  for (std::uint32_t i = 0; i < options.max_receives; ++i)
    REQUIRE(run_consumer_child(role, data) == ended_by_user_code);
  REQUIRE(run_consumer_child(role, data) == 0);
  return Node::open({.data_dir = data}).value();
}

TEST_CASE("a message that crashes the process does not take prefetched ones with it", "[api][consumer]") {
  const std::uint32_t max_receives = GENERATE(1U, 2U);
  const TemporaryDirectory directory;
  std::vector<Message> jobs(9, Message{"good"});
  jobs[0].body = "poison";
  Node node =
      after_crashes(directory, "crash", {.max_receives = max_receives, .dead_letter_queue = "dead"}, jobs);
  CHECK(node.open_queue("jobs").value().statistics().value().deleted == 8);
  CHECK(node.open_queue("dead").value().statistics().value().ready == 1);
}

TEST_CASE("a message that crashes the process does not take concurrent ones with it", "[api][consumer]") {
  const TemporaryDirectory directory;
  Node node = after_crashes(directory, "concurrent crash", {.max_receives = 3, .dead_letter_queue = "dead"},
                            {{"good"}, {"poison"}, {"good"}, {"good"}});
  CHECK(node.open_queue("jobs").value().statistics().value().deleted == 3);
  const auto dead = node.open_queue("dead").value().peek(4).value();
  REQUIRE(dead.size() == 1);
  CHECK(dead[0].body == "poison");
}

TEST_CASE("S126 with three attempts, a job that crashes a default consumer is the only one parked",
          "[api][consumer]") {
  const TemporaryDirectory directory;
  std::vector<Message> jobs(1'000, Message{"good"});
  jobs[600].body = "poison";
  Node node = after_crashes(directory, "default crash", {.max_receives = 3}, jobs);
  const QueueStatistics counts = node.open_queue("jobs").value().statistics().value();
  CHECK(counts.deleted == 999);
  CHECK(counts.parked == 1);
}

TEST_CASE("a consumer prefetches again after messages on their last attempt", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs", {.max_receives = 2});
  for (int i = 0; i < 3; ++i) REQUIRE(queue.send("last"));
  REQUIRE(queue.nack(queue.receive({.max_messages = 3}).value(), {.delay = 0ms}));
  std::vector<std::uint64_t> held_with_last;
  Latch first_fresh(1);
  Consumer consumer(queue, {.prefetch = 8}, [&](const Delivery& delivery) {
    if (delivery.body() == "fresh") return first_fresh.wait();
    held_with_last.push_back(queue.statistics().value().in_flight);
  });
  CHECK(eventually([&] { return queue.statistics().value().deleted == 3; }));
  // Only now, because a client has two receives in flight, and either may be answered first.
  for (int i = 0; i < 4; ++i) CHECK(queue.send("fresh"));
  CHECK(eventually([&] { return queue.statistics().value().in_flight == 4; }));
  first_fresh.count_down();
  consumer.stop();
  CHECK(held_with_last == std::vector<std::uint64_t>{1, 1, 1});
}

TEST_CASE("exit() from a handler, on_error or a callback ends the process", "[api][consumer]") {
  const std::string place = GENERATE("handler", "on_error", "callback");
  INFO(place);
  const TemporaryDirectory directory;
  CHECK(run_consumer_child(place, directory.inside("data")) == ended_by_user_code);
}

TEST_CASE("a message does not wake idle handler threads", "[api][consumer]") {
  constexpr std::uint32_t threads = 200;
  constexpr std::uint64_t messages = 50;
  const auto wakeups = [] {
    rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    return static_cast<std::uint64_t>(usage.ru_nvcsw);
  };
  Opened opened;
  auto queue = opened.create("jobs", {.durability = Durability::memory});
  const Consumer consumer(queue, {.concurrency = threads}, [](const Delivery&) {});
  const std::uint64_t before = wakeups();
  for (std::uint64_t sent = 1; sent <= messages; ++sent) {
    REQUIRE(queue.send("job"));
    REQUIRE(eventually([&] { return queue.statistics().value().deleted == sent; }));
  }
  CHECK((wakeups() - before) / messages < threads / 4);
}

TEST_CASE("handler threads that fall idle between bursts are all woken again", "[api][consumer]") {
  constexpr int threads = 3;
  Opened opened;
  auto queue = opened.create("jobs", {.durability = Durability::memory});
  std::atomic<int> begun{0};
  const auto await_begun = [&begun](int count) {
    const auto deadline = std::chrono::steady_clock::now() + wait_limit;
    while (begun < count && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
    return begun >= count;
  };
  // Each handler waits for the others of its burst, so a task that wakes no thread is not run in time.
  Consumer consumer(queue, {.concurrency = threads}, [&](const Delivery&) {
    const int burst = begun.fetch_add(1) / threads + 1;
    return await_begun(burst * threads);
  });
  for (int burst = 1; burst <= 100; ++burst) {
    for (int i = 0; i < threads; ++i) REQUIRE(queue.send("job"));
    REQUIRE(await_begun(burst * threads));
  }
  consumer.stop();
  CHECK(consumer.statistics().failed == 0);
}

/// Whether each thread of this process blocks SIGTERM, by thread id.
std::map<std::string, bool> sigterm_blocked_by_thread() {
  std::map<std::string, bool> out;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::ifstream status(task.path() / "status");
    for (std::string line; std::getline(status, line);) {
      if (!line.starts_with("SigBlk:")) continue;
      out[task.path().filename()] = (std::stoull(line.substr(7), nullptr, 16) >> (SIGTERM - 1) & 1U) != 0;
    }
  }
  return out;
}

TEST_CASE("the library's threads block signals, except while they run a handler", "[api][consumer]") {
  const auto others = sigterm_blocked_by_thread();
  OpenedNode opened;
  const auto server = Server::start(opened.node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto queue = opened.create("jobs");
  std::promise<bool> blocked_in_handler;
  const Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery&) {
    blocked_in_handler.set_value(sigterm_blocked_by_thread().at(std::to_string(::gettid())));
  });
  REQUIRE(queue.send("job"));
  CHECK(blocked_in_handler.get_future().get() == others.at(std::to_string(::gettid())));
  CHECK(eventually([&] {
    const auto threads = sigterm_blocked_by_thread();
    return std::ranges::all_of(threads,
                               [&](const auto& one) { return one.second || others.contains(one.first); });
  }));
}

/// Starts a program, and returns whether SIGTERM ends it.
bool child_obeys_sigterm() {
  std::string name = "sleep";
  std::string seconds = "2";
  const std::array<char*, 3> arguments{name.data(), seconds.data(), nullptr};
  pid_t child = 0;
  if (::posix_spawnp(&child, "sleep", nullptr, nullptr, arguments.data(), environ) != 0) return false;
  ::kill(child, SIGTERM);
  int status = 0;
  return ::waitpid(child, &status, 0) == child && WIFSIGNALED(status);
}

TEST_CASE("SIGTERM ends a program that a consumer's handler or callback has started", "[api][consumer]") {
  OpenedNode opened;
  auto queue = opened.node.create_queue("jobs").value();
  REQUIRE(queue.send("job"));
  std::promise<bool> obeys;
  const auto start_child = [&obeys](const auto&) { obeys.set_value(child_obeys_sigterm()); };
  std::jthread thread;
  std::optional<Consumer> consumer;
  SECTION("on its own thread") { consumer.emplace(queue, start_child); }
  SECTION("inside the executor") {
    consumer.emplace(queue, ConsumerOptions{.executor = [](Task task) { task(); }}, start_child);
  }
  SECTION("on a thread that the executor starts") {
    const auto start_thread = [&thread](Task task) { thread = std::jthread(std::move(task)); };
    consumer.emplace(queue, ConsumerOptions{.executor = start_thread}, start_child);
  }
  SECTION("in on_error") {
    consumer.emplace(queue, ConsumerOptions{.on_error = start_child},
                     [](const Delivery&) { return retry_in(Milliseconds::max()); });
  }
  SECTION("in a stop callback") {
    consumer.emplace(queue, [&](const Delivery& job, const std::stop_token& stop) {
      const std::stop_callback on_stop(stop, [&] { start_child(job); });
      job.erase().value();
      wait_until("the token is stopped", [&] { return stop.stop_requested(); });
    });
    REQUIRE(eventually([&] { return queue.statistics().value().deleted == 1; }));
    consumer->stop_async(0ms, {});
  }
  CHECK(obeys.get_future().get());
}

}  // namespace
}  // namespace peerq::test
