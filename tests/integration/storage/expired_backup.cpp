// A backup whose messages have outlived their retention or time-to-live.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>
#include <vector>

#include "harness/storage/damaged_files.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("a restore warns of the messages that have expired, and a salvage keeps them", "[backup]") {
  constexpr auto four_days = std::chrono::hours(96);
  const TemporaryDirectory temporary;
  const std::string copy = temporary.inside("copy");
  {
    testkit::Simulation simulation;
    Node node = open_in_virtual_time(simulation, {.directory = temporary.inside("data")}).value();
    const Queue retained = node.create_queue("retained", {.retention = four_days}).value();
    for (const char* body : {"deleted", "first", "last"}) retained.send(body).value();
    const auto deleted = retained.receive_and_delete().value();
    REQUIRE(deleted.at(0).sent_at() + four_days < std::chrono::system_clock::now());
    const Queue timed = node.create_queue("timed").value();
    timed.send("ends", {.time_to_live = four_days}).value();
    timed.send("stays").value();
    copy_as_killed(temporary.inside("data"), temporary.inside("killed"));
  }
  backup(temporary.inside("killed"), copy).value();

  std::vector<std::string> warnings;
  const RestoreOptions options{.on_warning = [&](const std::string& line) { warnings.push_back(line); }};
  restore(copy, temporary.inside("restored"), options).value();
  REQUIRE(warnings.size() == 2);
  CHECK(warnings[0].starts_with("queue retained: 2 of its messages will expire"));
  CHECK(warnings[1].starts_with("queue timed: 1 of its messages will expire"));

  CHECK(salvage(copy, temporary.inside("plain")).value().losses.at(0).queue == "timed");
  CHECK(salvage(copy, temporary.inside("saved"), {.keep_expired = true}).value().losses.empty());
  Node saved = Node::open({.data_dir = temporary.inside("saved")}).value();
  for (const char* name : {"retained", "timed"})
    CHECK(saved.open_queue(name).value().receive({.max_messages = 10}).value().size() == 2);
  CHECK(saved.describe_queue("retained").value().options.retention == four_days);

  warnings.clear();
  saved.backup(temporary.inside("recent")).value();
  restore(temporary.inside("recent"), temporary.inside("again"), options).value();
  CHECK(warnings.empty());
}

TEST_CASE("a salvage lets a parked group continue only if its failed message has expired (S63)", "[backup]") {
  const TemporaryDirectory temporary;
  {
    testkit::Simulation simulation;
    Node node = open_in_virtual_time(simulation, {.directory = temporary.inside("data")}).value();
    const Queue steps = node.create_queue("steps", {.type = QueueType::fifo}).value();
    steps.send("fails and expires", {.time_to_live = std::chrono::hours(96), .group_id = "a"}).value();
    steps.send("fails", {.group_id = "b"}).value();
    for (int i = 0; i < 2; ++i) steps.receive().value().at(0).reject("no").value();
    for (const char* group : {"a", "b"}) steps.send("follows", {.group_id = group}).value();
    copy_as_killed(temporary.inside("data"), temporary.inside("killed"));
  }
  salvage(temporary.inside("killed"), temporary.inside("saved")).value();

  Node saved = Node::open({.data_dir = temporary.inside("saved")}).value();
  const Queue steps = saved.open_queue("steps").value();
  const auto received = steps.receive({.max_messages = 10, .wait = std::chrono::seconds(10)}).value();
  REQUIRE(received.size() == 1);
  CHECK(received[0].body() == "follows");
  CHECK(received[0].group_id() == "a");
  const auto parked = steps.list_groups({.state = GroupState::parked}).value().groups;
  REQUIRE(parked.size() == 1);
  CHECK((parked[0].group_id == "b" && parked[0].parked_by_failure));
}

}  // namespace peerq::test
