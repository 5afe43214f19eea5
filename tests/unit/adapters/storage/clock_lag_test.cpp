// A real directory whose times lag behind the clock, because that was set after the node had started (S64).
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <string>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/storage/clock_file.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "peerq/salvage.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("S64 messages from after a step keep their times when the directory is reopened or salvaged") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  const auto now = std::chrono::floor<Milliseconds>(std::chrono::system_clock::now());
  {
    testkit::Simulation simulation;
    Node node = open_in_virtual_time(simulation, {.directory = directory}).value();
    const Queue queue = node.create_queue("q", {.retention = 48h}).value();
    simulation.clock()->jump_wall(now.time_since_epoch() - Milliseconds(simulation.clock()->wall().ms));
    queue.send("x", {.delay = 1h, .time_to_live = 1h}).value();
    REQUIRE(node.close());
  }
  const std::string opened = directory + GENERATE("", "-salvaged");
  if (opened != directory) REQUIRE(salvage(directory, opened));
  Node node = Node::open({.data_dir = opened}).value();
  const auto messages = node.open_queue("q").value().list().value().messages;
  REQUIRE(messages.size() == 1);
  CHECK(std::chrono::abs(messages[0].due_at.value() - (now + 1h)) < 1min);
  CHECK(std::chrono::abs(messages[0].expires_at.value() - (now + 2h)) < 1min);
}

/// Creates a directory in which one message was sent while the clock was `first` ahead of the real one, and
/// another after it had stepped to `second` ahead.
void send_around_clock_step(const std::string& directory, Milliseconds first, Milliseconds second) {
  const auto now = std::chrono::floor<Milliseconds>(std::chrono::system_clock::now());
  testkit::Simulation simulation;
  simulation.clock()->jump_wall(now.time_since_epoch() + first - Milliseconds(simulation.clock()->wall().ms));
  Node node = open_in_virtual_time(simulation, {.directory = directory}).value();
  const Queue queue = node.create_queue("q", {.retention = 48h}).value();
  queue.send("old", {.delay = 1h}).value();
  simulation.clock()->jump_wall(second - first);
  queue.send("new", {.delay = 1h}).value();
  REQUIRE(node.close());
}

TEST_CASE("S64 a restore warns of the messages that expire because it confirms a step") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  send_around_clock_step(directory, -72h, 0h);
  REQUIRE(backup(directory, directory + "-copy"));
  std::string warnings;
  const RestoreOptions options{.on_warning = [&](const std::string& line) { warnings += line; }};
  REQUIRE(restore(directory + "-copy", directory + "-restored", options));
  CHECK(warnings.starts_with("queue q: 1 of its messages will expire"));
  Node node = Node::open({.data_dir = directory + "-restored"}).value();
  CHECK(node.open_queue("q").value().statistics().value().expired == 1);
}

TEST_CASE("S64 a salvage leaves out a step that was corrected while the node was closed") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  send_around_clock_step(directory, 0h, 365 * 24h);
  REQUIRE(salvage(directory, directory + "-salvaged"));
  Node node = Node::open({.data_dir = directory + "-salvaged"}).value();
  const auto messages = node.open_queue("q").value().list().value().messages;
  REQUIRE(messages.size() == 2);
  for (const auto& message : messages)
    CHECK(std::chrono::abs(message.due_at.value() - (std::chrono::system_clock::now() + 1h)) < 10min);
}

/// The time from now until the first message of the directory is due.
Milliseconds first_delay_in_directory(const std::string& directory) {
  Node node = Node::open({.data_dir = directory}).value();
  const auto due = node.open_queue("q").value().list().value().messages.at(0).due_at.value();
  return std::chrono::floor<Milliseconds>(due - std::chrono::system_clock::now());
}

TEST_CASE("S4 a salvage keeps the delays of a directory that was created under a clock far ahead") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  const auto last_lead = GENERATE(0h, 365 * 24h);  // corrected before the node closed, or after
  send_around_clock_step(directory, 365 * 24h, last_lead);
  if (GENERATE(false, true)) std::filesystem::remove_all(directory + "/log");
  REQUIRE(salvage(directory, directory + "-salvaged"));
  CHECK(std::chrono::abs(first_delay_in_directory(directory + "-salvaged") - 1h) < 10min);
}

TEST_CASE("S2 after a correction of the clock, a salvage counts the downtime as an open does") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.path() + "/data";
  const auto first_lead = GENERATE(0h, 365 * 24h);
  const auto clock = runtime::make_system_clock();
  const WallTime started = clock->wall() + (first_lead - 30min);
  send_around_clock_step(directory, first_lead - 30min, 365 * 24h);
  const port::Boot boot = storage::read_boot();
  const auto uptime = std::chrono::floor<Microseconds>(clock->steady() - boot.began);
  const port::ClockRecord record{boot.machine, boot.id, uptime - 30min, {LeaseTime(), started}, started, {}};
  REQUIRE(storage::open_clock_file(directory, boot)->write(data_shard, record));
  REQUIRE(salvage(directory, directory + "-salvaged"));
  CHECK(std::chrono::abs(first_delay_in_directory(directory) - 30min) < 10min);
  CHECK(std::chrono::abs(first_delay_in_directory(directory + "-salvaged") - 30min) < 10min);
}

}  // namespace
}  // namespace peerq::test
