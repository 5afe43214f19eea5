// The loss of acknowledged commits from the end of the journal.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <string>

#include "harness/storage/damaged_files.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// A node in virtual time with one queue.
struct JournalledQueue {
  explicit JournalledQueue(Durability durability = Durability::sync)
      : node(open_in_virtual_time(simulation, {.directory = temporary.inside("data")}).value()),
        queue(node.create_queue("orders", {.durability = durability}).value()) {}

  void send(int count, std::chrono::milliseconds pause) {
    for (int i = 0; i < count; ++i) {
      queue.send("order " + std::to_string(sent++) + std::string(5'000, '.')).value();
      simulation.run_for(pause);
    }
  }
  /// Returns the journal of the copy.
  std::string kill() const {
    copy_as_killed(temporary.inside("data"), killed);
    return killed + "/log/journal";
  }

  TemporaryDirectory temporary;
  std::string killed = temporary.inside("killed");
  testkit::Simulation simulation;
  Node node;
  Queue queue;
  int sent = 0;
};

}  // namespace

TEST_CASE("a node at rest records its durable end, so a journal that lost commits is corrupt (S55)") {
  const std::string damage = GENERATE("truncated", "zeroed", "older copy", "last commit");
  JournalledQueue rig(GENERATE(Durability::sync, Durability::interval));
  // The first record after an open goes to the mark, and the next to the end file.
  const bool uses_end_file = GENERATE(false, true);
  CAPTURE(damage, uses_end_file);
  rig.send(1, std::chrono::seconds(uses_end_file ? 3 : 0));
  rig.send(9, std::chrono::milliseconds(20));
  const std::string older = read_file(rig.temporary.inside("data/log/journal"));
  rig.send(10, std::chrono::milliseconds(20));
  rig.simulation.run_for(std::chrono::seconds(3));
  const std::string journal = rig.kill();
  if (uses_end_file) CHECK(std::filesystem::exists(journal + ".end"));
  std::string bytes = read_file(journal);
  const std::size_t kept = bytes.size() / 4 / 4096 * 4096;
  if (damage == "truncated") write_file(journal, bytes.substr(0, kept));
  if (damage == "zeroed") write_file(journal, bytes.substr(0, kept) + std::string(bytes.size() - kept, '\0'));
  if (damage == "older copy") write_file(journal, older);
  if (damage == "last commit") flip_bit_in(journal, "order 19.");
  bytes = read_file(journal);

  CHECK(inspect(rig.killed).value().damage_count == 1);
  const auto opened = Node::open({.data_dir = rig.killed});
  REQUIRE(opened.error() == errc::corrupt);
  CHECK_THAT(opened.error().detail, Catch::Matchers::ContainsSubstring("peerq salvage " + rig.killed));
  CHECK((read_file(journal) == bytes));
}

TEST_CASE("salvage lists a lost commit that only the end file proves") {
  JournalledQueue rig;
  rig.send(2, std::chrono::seconds(3));
  const std::string older = read_file(rig.temporary.inside("data/log/journal"));
  rig.send(1, std::chrono::seconds(3));
  write_file(rig.kill(), older);
  const auto losses = salvage(rig.killed, rig.temporary.inside("salvaged")).value().losses;
  REQUIRE(losses.size() == 2);  // the inspection's finding comes first
  CHECK_THAT(losses.back().what, Catch::Matchers::EndsWith("is missing or damaged"));
}

TEST_CASE("an end file that the file system cannot open stops neither salvage nor the node") {
  JournalledQueue rig;
  rig.send(2, std::chrono::seconds(3));
  const std::string end = rig.kill() + ".end";
  REQUIRE(std::filesystem::remove(end));
  std::filesystem::create_symlink(end, end);
  CHECK(salvage(rig.killed, rig.temporary.inside("salvaged")).value().losses.empty());
  Node node = Node::open({.data_dir = rig.killed}).value();
  CHECK(node.open_queue("orders").value().statistics().value().ready == 2);
}

TEST_CASE("a node that never rests records its durable end too") {
  JournalledQueue rig;
  rig.send(24, std::chrono::milliseconds(500));
  const std::string journal = rig.kill();
  std::filesystem::resize_file(journal, std::filesystem::file_size(journal) / 4);
  CHECK(Node::open({.data_dir = rig.killed}).error() == errc::corrupt);
}

TEST_CASE("a torn commit after the recorded end is discarded, and a node at rest writes nothing more") {
  JournalledQueue rig;
  rig.send(5, std::chrono::seconds(3));
  const std::string end = read_file(rig.temporary.inside("data/log/journal.end"));
  const std::string log = read_file(rig.temporary.inside("data/log/data.mdb"));
  rig.simulation.run_for(std::chrono::seconds(60));
  CHECK((read_file(rig.temporary.inside("data/log/data.mdb")) == log));
  CHECK((read_file(rig.temporary.inside("data/log/journal.end")) == end));
  rig.send(1, std::chrono::milliseconds(0));
  flip_bit_in(rig.kill(), "order 5.");
  Node node = Node::open({.data_dir = rig.killed}).value();
  CHECK(node.open_queue("orders").value().statistics().value().ready == 5);
}

}  // namespace peerq::test
