// A host with `yield_host`, and the ordinary processes that it hands its directory over to.

#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <csignal>
#include <cstdint>
#include <future>
#include <memory>
#include <string>
#include <string_view>

#include "integration/support/shared_scene.hpp"

namespace peerq::test::shared_directory {
namespace {

Client open_as_script(const Scene& scene) {
  return Client::open({.data_dir = scene.path,
                       .call_timeout = wait_limit,
                       .allow_memory_queues = true,
                       .yield_host = true})
      .value();
}

/// For a fork: becomes the host, reaches step 1, and closes at step 2.
void run_script_until_step_2(const Scene& scene) {
  Client script = open_as_script(scene);
  (void)script.declare_queue("cache", {.durability = Durability::memory}).value();
  const Queue jobs = script.declare_queue("jobs", {.durability = Durability::interval}).value();
  jobs.send("0").value();
  scene.pause_at(1);
  jobs.send("1").value();
  script.close(wait_limit).value();
}

TEST_CASE("yielding host: it hands over to an ordinary opener, and not to a script (S88)", "[process]") {
  const Scene scene;
  ForkedProcess script([&] { run_script_until_step_2(scene); });
  scene.await_step(1);
  Client other_script = open_as_script(scene);
  const Queue jobs = other_script.open_queue("jobs").value();
  CHECK(scene.host() == script.id());
  Client application = scene.open();
  wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
  *scene.step = 2;
  REQUIRE(script.succeeds());
  CHECK(application.close(wait_limit));
  CHECK(drain_bodies(jobs) == numbers_below(2));
  CHECK(other_script.close());
}

TEST_CASE("yielding host: it stays until its memory queues are empty (S88)", "[process]") {
  const std::string held = GENERATE("ready", "leased", "delayed");
  CAPTURE(held);
  const Scene scene;
  ForkedProcess script([&] { run_script_until_step_2(scene); });
  scene.await_step(1);
  Client sender = open_as_script(scene);
  const Queue cache = sender.open_queue("cache").value();
  REQUIRE(cache.send("kept", {.delay = held == "delayed" ? 10min : 0min}));
  if (held == "leased") REQUIRE(cache.receive({.visibility_timeout = 1h}).value().size() == 1);
  Client application = scene.open();
  const QueueStatistics now = application.open_queue("cache").value().statistics().value();
  CHECK(now.ready + now.in_flight + now.delayed == 1);
  CHECK(scene.host() == script.id());
  CHECK(sender.close());
  (void)application.open_queue("cache").value().purge();  // the handover may come before the answer
  wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
  CHECK(application.close(wait_limit));
}

TEST_CASE("yielding host: among many queues, only the memory queues in use delay a handover (S88)",
          "[process]") {
  const Scene scene;
  ForkedProcess script([&] {
    Client earlier = open_as_script(scene);
    for (int i = 0; i < 140; ++i)
      (void)earlier.declare_queue("a" + std::to_string(i), {.durability = Durability::memory}).value();
    earlier.close(wait_limit).value();
    run_script_until_step_2(scene);
  });
  scene.await_step(1);
  Client sender = open_as_script(scene);
  REQUIRE(sender.open_queue("a99").value().send("kept"));
  Client application = scene.open();
  const Queue last = application.open_queue("a99").value();
  CHECK(last.statistics().value().ready == 1);
  CHECK(scene.host() == script.id());
  CHECK(sender.close());
  (void)last.purge();  // the handover may come before the answer
  wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
  CHECK(application.close(wait_limit));
}

TEST_CASE("yielding host: a handover loses no acknowledged send to a memory queue (S88)", "[process]") {
  const Scene scene;
  const SharedWithForks<std::atomic<int>> race;
  ForkedProcess script([&] { run_script_until_step_2(scene); });
  ForkedProcess application([&] {
    wait_until("the race begins", [&] { return *race == 1; }, wait_limit, 2ms);
    *race = 2;
    const Client client = scene.open();
    *race = 3;
    scene.await_step(2);
  });
  scene.await_step(1);
  Client sender = open_as_script(scene);
  const Queue cache = sender.open_queue("cache").value();
  *race = 1;
  wait_until("the application opens", [&] { return *race >= 2; }, wait_limit, 2ms);
  const auto sent = cache.send("kept");
  CAPTURE(sent.error().text());
  wait_until("the race ends", [&] { return *race == 3; });
  if (sent) {
    CHECK(cache.statistics().value().ready == 1);
  } else {
    CHECK(sent.error() == errc::outcome_unknown);  // the next host's memory shard does not know the session
    wait_until("the application is the host", [&] { return scene.host() == application.id(); });
  }
  CHECK(sender.close());
}

TEST_CASE("yielding host: a handover loses no acknowledged send of the host to a memory queue (S88)",
          "[process]") {
  const Scene scene;
  Client script = open_as_script(scene);
  const Queue cache = script.declare_queue("cache", {.durability = Durability::memory}).value();
  auto application = std::async(std::launch::async, [&] { return scene.open(); });
  // The queue is empty between the rounds, so the handover can come at any point of one.
  for (int rounds_left = 20; rounds_left > 0;) {
    if (application.wait_for(0s) == std::future_status::ready) --rounds_left;
    REQUIRE(cache.send("kept"));
    REQUIRE(cache.receive_and_delete().value().size() == 1);
  }
  CHECK(application.get().close());
  CHECK(script.close());
}

// A deleting receive is never repeated, so it would fail if it went out on the connection that is closing.
TEST_CASE("yielding host: calls that the host begins during a handover wait for the next host (S88)",
          "[process]") {
  const bool sends = GENERATE(false, true);
  CAPTURE(sends);
  for (int handover = 0; handover < 10; ++handover) {
    const Scene scene;
    Client script = open_as_script(scene);
    const Queue cache = script.declare_queue("cache", {.durability = Durability::memory}).value();
    auto application = std::async(std::launch::async, [&] { return scene.open(); });
    while (application.wait_for(0s) != std::future_status::ready) {
      // A send between the host's two checks makes it resume after it has disconnected its clients.
      if (sends) REQUIRE(cache.send("kept"));
      REQUIRE(cache.receive_and_delete().value().size() == (sends ? 1 : 0));
    }
    CHECK(application.get().close());
    CHECK(script.close());
  }
}

TEST_CASE("yielding host: a stopped application delays scripts once, and takes over later (S88)",
          "[process]") {
  HostedScene scene;
  ForkedProcess application([&] {
    const Client client = scene.open();
    std::raise(SIGSTOP);
    scene.await_step(2);
  });
  REQUIRE(::waitpid(application.id(), nullptr, WUNTRACED) == application.id());
  scene.host_process.kill();
  struct OpenCounter final : Observer {
    void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
      if (event == NodeEvent::opened) ++opens;
    }
    std::atomic<int> opens = 0;
  };
  const auto counter = std::make_shared<OpenCounter>();
  const NodeOptions options{.data_dir = scene.path, .observer = counter, .yield_host = true};
  Client first = Client::open(options).value();
  Client second = Client::open(options).value();
  const Queue jobs = second.open_queue("jobs").value();
  for (const std::string& number : numbers_below(20)) REQUIRE(jobs.send(number));
  CHECK(counter->opens == 1);
  REQUIRE(::kill(application.id(), SIGCONT) == 0);
  wait_until("the application is the host", [&] { return scene.host() == application.id(); });
  CHECK(drain_bodies(jobs) == numbers_below(20));
  CHECK(second.close());
  CHECK(first.close());
}

}  // namespace
}  // namespace peerq::test::shared_directory
