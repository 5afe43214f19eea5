// Backing up and inspecting the directory of another process that is running or was killed.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <optional>

#include "harness/crash/backup_worker.hpp"
#include "harness/storage/moved_journal.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using crash::backup_messages;

/// A process that runs a node, until it is killed.
class OtherNode {
 public:
  explicit OtherNode(std::uint64_t backup_rate = 0) {
    crash::Task task{"backup", {{"directory", scratch_.path()}}};
    if (backup_rate != 0) task.arguments["rate"] = std::to_string(backup_rate);
    child_ = crash::start(task, {.output = inside("said")});
    const bool filled = eventually([&] { return std::filesystem::exists(inside("filled")); });
    INFO(read_file(inside("said")));
    REQUIRE(filled);
  }
  ~OtherNode() { kill(); }
  void kill() {
    if (child_ == 0) return;
    crash::kill_hard(child_);
    crash::wait_for(child_);
    child_ = 0;
  }
  std::string inside(const std::string& name) const { return scratch_.path() + "/" + name; }

 private:
  TemporaryDirectory scratch_{"backup"};
  pid_t child_ = 0;
};

std::uint64_t ready_in(const std::string& directory) {
  auto node = Node::open({.data_dir = directory}).value();
  const std::uint64_t ready = node.open_queue("orders").value().statistics().value().ready;
  node.close().value();  // the destructor may return while the directory is still locked
  return ready;
}

std::string first_damage(const Inspection& found) {
  return found.damages.empty() ? "" : found.damages[0].file + ": " + found.damages[0].what;
}

TEST_CASE("a process killed in the middle of its backup leaves none, and loses nothing", "[backup][kill]") {
  OtherNode other(500'000);
  const std::string copy = other.inside("backup");
  REQUIRE(eventually([&] {
    return std::filesystem::exists(copy + "/state/data.mdb") &&
           std::filesystem::file_size(copy + "/state/data.mdb") > 100'000;
  }));
  other.kill();
  CHECK(restore(copy, other.inside("restored")).error() == errc::data_dir_unsupported);
  CHECK(Node::open({.data_dir = copy}).error() == errc::data_dir_unsupported);
  CHECK(ready_in(other.inside("store")) == backup_messages);
}

TEST_CASE("a node of another process is backed up and inspected while it runs", "[backup]") {
  OtherNode other;
  const std::string store = other.inside("store");
  std::uint64_t last = 0;
  for (int i = 0; i < 20; ++i) {
    const auto found = inspect(store);
    INFO((found ? first_damage(*found) : found.error().text()));
    REQUIRE(found);
    CHECK(found->damage_count == 0);
    const ShardInspection& data = found->shards.at(1);
    CHECK(data.last_index >= last);
    CHECK(data.applied_index + 1 >= data.first_index);
    last = data.last_index;
  }
  for (const std::string name : {"one", "two", "three"}) {
    REQUIRE_NOTHROW(backup(store, other.inside(name)).value());
  }
  other.kill();
  const auto copy = inspect(other.inside("three"), {.check = true}).value();
  INFO(first_damage(copy));
  CHECK(copy.damage_count == 0);
  CHECK(copy.is_backup);
  REQUIRE(restore(other.inside("three"), other.inside("restored")));
  CHECK(ready_in(other.inside("restored")) >= backup_messages / 2);
  CHECK(ready_in(store) >= backup_messages / 2);
  // No process has it open any more.
  REQUIRE(backup(store, other.inside("closed")));
  CHECK(inspect(other.inside("closed"), {.check = true}).value().damage_count == 0);
}

TEST_CASE("the directory of a killed process can be inspected, and nothing in it is touched",
          "[backup][kill]") {
  std::optional<OtherNode> other;
  std::string store;
  std::string log;
  std::string state;
  Inspection found;
  // A process that is killed just after a checkpoint leaves no log beyond it.
  for (int kills = 0; kills < 10; ++kills) {
    other.emplace();
    std::this_thread::sleep_for(300ms);
    other->kill();
    store = other->inside("store");
    log = read_file(store + "/log/data.mdb");
    state = read_file(store + "/state/data.mdb");
    found = inspect(store, {.check = true}).value();
    if (found.shards.at(1).last_index != found.shards.at(1).applied_index) break;
  }
  INFO(first_damage(found));
  CHECK(found.damage_count == 0);
  CHECK(found.format == 7);
  CHECK_FALSE(found.is_backup);
  CHECK(found.cluster_id.size() == 32);
  CHECK(found.peer_id == 1);
  REQUIRE(found.shards.size() == 3);
  CHECK(found.shards[1].name == "data");
  CHECK(found.shards[1].last_index > found.shards[1].applied_index);
  CHECK(found.shards[1].term == 1);
  CHECK(log == read_file(store + "/log/data.mdb"));
  CHECK(state == read_file(store + "/state/data.mdb"));

  // After a clean end the last checkpoint has everything.
  {
    REQUIRE(Node::open({.data_dir = store}).value().close());
  }
  const auto closed = inspect(store, {.check = true}).value();
  CHECK(closed.damage_count == 0);
  REQUIRE(closed.queues.size() == 1);
  CHECK(closed.queues[0].name == "orders");
  REQUIRE(closed.queues[0].statistics);
  CHECK(closed.queues[0].statistics->ready == ready_in(store));
}

TEST_CASE("every damaged record and row is found, counted and named", "[backup]") {
  TemporaryDirectory scratch("inspect");
  const std::string store = scratch.path() + "/store";
  {
    auto node = Node::open({.data_dir = store}).value();
    const auto queue = node.create_queue("orders").value();
    for (int i = 0; i < 200; ++i)
      REQUIRE(queue.send("in the state " + std::to_string(i) + std::string(500, 'x')));
    REQUIRE(node.close());
    node = Node::open({.data_dir = store}).value();
    for (int i = 0; i < 20; ++i)
      REQUIRE(node.open_queue("orders").value().send("in the log " + std::to_string(i)));
  }
  move_journal_to_lmdb(store);
  REQUIRE(inspect(store, {.check = true}).value().damage_count == 0);
  const auto flip = [](const std::string& path, const std::string& text) {
    std::string bytes = read_file(path);
    REQUIRE(bytes.find(text) != bytes.npos);
    // Older copies on free pages, too.
    for (auto at = bytes.find(text); at != bytes.npos; at = bytes.find(text, at + 1)) {
      bytes[at + text.size() - 1] = '?';
    }
    write_file(path, bytes);
  };
  flip(store + "/state/data.mdb", "in the state 17x");
  flip(store + "/state/data.mdb", "in the state 170x");
  flip(store + "/log/data.mdb", "in the log 7");
  const auto found = inspect(store, {.check = true, .max_damages = 2}).value();
  CHECK(found.damage_count == 3);
  REQUIRE(found.damages.size() == 2);
  CHECK(found.damages[0].file == "state/data.mdb");
  CHECK(found.damages[0].offset > 0);
  CHECK(found.damages[0].what.contains("payload"));
  CHECK(inspect(scratch.path()).error() == errc::data_dir_unsupported);
  write_file(store + "/state/data.mdb", "");
  CHECK(inspect(store).value().damage_count == 1);
}

}  // namespace
}  // namespace peerq::test
