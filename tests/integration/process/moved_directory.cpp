// A data directory whose path leads elsewhere, or nowhere, while it is open.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>
#include <map>
#include <string>

#include "adapters/storage/disk/path_watch.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/shared_scene.hpp"
#include "support/eventually.hpp"

namespace peerq::test::shared_directory {
namespace {

using Catch::Matchers::ContainsSubstring;

/// When each file and folder in the directory was last changed.
std::map<std::string, std::int64_t> change_times_below(const std::string& directory) {
  std::map<std::string, std::int64_t> times;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory))
    times[entry.path().string()] = entry.last_write_time().time_since_epoch().count();
  return times;
}

TEST_CASE("moved directory: no send is acknowledged once another directory is at the path (S89)",
          "[process]") {
  const QueuePlacement placement = GENERATE(QueuePlacement::unset, QueuePlacement::spread);
  const bool is_restored = GENERATE(true, false);
  CAPTURE(placement, is_restored);
  const Scene scene;
  Node node = Node::open({.data_dir = scene.path}).value();
  REQUIRE(node.backup(scene.parent.inside("copy")));
  const Queue jobs = node.create_queue("jobs", {.placement = placement}).value();
  REQUIRE(jobs.send("before"));
  std::filesystem::rename(scene.path, scene.parent.inside("old"));
  std::filesystem::create_directory(scene.path);
  if (is_restored) REQUIRE(restore(scene.parent.inside("copy"), scene.path));
  const auto untouched = change_times_below(scene.path);

  node.confirm_clock();
  CHECK(node.backup(scene.parent.inside("mixed")).error() == errc::node_failed);
  const Error error = jobs.send("after").error();
  CHECK(error == errc::node_failed);
  CHECK_THAT(error.detail, ContainsSubstring(scene.path + " was replaced by another directory"));
  CHECK(node.create_queue("more", {.placement = QueuePlacement::spread}).error() == errc::node_failed);
  (void)node.close();
  CHECK(change_times_below(scene.path) == untouched);
}

TEST_CASE("moved directory: no send is acknowledged once a copy stands in for a moved file (S89)",
          "[process]") {
  const Scene scene;
  const std::string moved = scene.path + GENERATE("/log/journal", "/log/data.mdb", "/state");
  CAPTURE(moved);
  Node node = Node::open({.data_dir = scene.path}).value();
  const Queue jobs = node.create_queue("jobs").value();
  std::filesystem::rename(moved, moved + ".old");
  std::filesystem::copy(moved + ".old", moved);
  CHECK(jobs.send("after").error() == errc::node_failed);
}

// A busy node watches its paths instead of looking them up for each commit.
TEST_CASE("moved directory: a busy node notices a removal or a replacement at its next commit (S89)",
          "[process]") {
  const QueuePlacement placement = GENERATE(QueuePlacement::unset, QueuePlacement::spread);
  const TemporaryDirectory parent;
  const std::string data = parent.inside("app/data");
  Node node = Node::open({.data_dir = data}).value();
  Queue jobs = node.create_queue("jobs", {.placement = placement}).value();
  const auto keep_busy = [&jobs] {
    for (int i = 0; i < 2 * storage::PathWatch::look_ups_before_watching; ++i) REQUIRE(jobs.send("before"));
  };
  keep_busy();
  SECTION("of a file") {
    const std::string name = GENERATE("log/journal", "log/data.mdb", "state/data.mdb");
    const auto store = placement == QueuePlacement::spread
                           ? std::filesystem::directory_iterator(data + "/shards")->path()
                           : std::filesystem::path(data);
    REQUIRE(std::filesystem::remove(store / name));
  }
  SECTION("of the directory, or of a folder above it") {
    const std::string moved = GENERATE("app/data", "app");
    const bool is_busy_in_between = GENERATE(false, true);
    std::filesystem::rename(parent.inside(moved), parent.inside("old"));
    if (is_busy_in_between) keep_busy();
    std::filesystem::create_directories(data);
  }
  SECTION("of the directory, in a shard that was opened after a rename") {
    std::filesystem::rename(data, parent.inside("old"));
    jobs = node.create_queue("later", {.placement = QueuePlacement::spread}).value();
    keep_busy();
    std::filesystem::create_directory(data);
  }
  CHECK(jobs.send("after").error() == errc::node_failed);
}

// Every data file is still at its path, but the locks have stayed with the old directory.
TEST_CASE("moved directory: no send is acknowledged once the data is in another directory at the path (S89)",
          "[process]") {
  const Scene scene;
  Node node = Node::open({.data_dir = scene.path}).value();
  const Queue jobs = node.create_queue("jobs").value();
  const std::string old = scene.parent.inside("old");
  std::filesystem::rename(scene.path, old);
  std::filesystem::create_directory(scene.path);
  for (const char* folder : {"/log", "/state"}) std::filesystem::rename(old + folder, scene.path + folder);
  CHECK(jobs.send("after").error() == errc::node_failed);
}

TEST_CASE("moved directory: an idle node is not ready once another directory is at the path (S89)",
          "[process]") {
  const Scene scene;
  Node node = Node::open({.data_dir = scene.path}).value();
  const Queue memory = node.create_queue("memory", {.durability = Durability::memory}).value();
  std::filesystem::rename(scene.path, scene.parent.inside("old"));
  CHECK(node.readiness().ready);
  std::filesystem::create_directory(scene.path);
  const Readiness readiness = node.readiness();
  REQUIRE_FALSE(readiness.alive);
  CHECK(readiness.reason == "the node has stopped because its data directory was replaced");
  CHECK(memory.receive({.wait = wait_limit}).error() == errc::node_failed);
}

TEST_CASE("moved directory: an idle node that shares its directory notices a replacement (S89)",
          "[process]") {
  const std::string moved = GENERATE("app/data", "app");
  CAPTURE(moved);
  const TemporaryDirectory parent;
  Node node = Node::open({.data_dir = parent.inside("app/data"), .shared = true}).value();
  const Queue jobs = node.create_queue("jobs").value();
  REQUIRE(jobs.receive({.wait = 500ms}));  // the watch begins with a pause
  std::filesystem::rename(parent.inside(moved), parent.inside("old"));
  REQUIRE(jobs.receive({.wait = 300ms}));
  std::filesystem::create_directories(parent.inside("app/data"));
  CHECK(jobs.receive({.wait = wait_limit}).error() == errc::node_failed);
  (void)node.close();
  CHECK(std::filesystem::is_empty(parent.inside("app/data")));
}

TEST_CASE("moved directory: a client leaves a replacement alone until it is opened (S89)", "[process]") {
  const Scene scene;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  REQUIRE(client.backup(scene.parent.inside("copy")));
  std::filesystem::rename(scene.path, scene.parent.inside("old"));
  REQUIRE(restore(scene.parent.inside("copy"), scene.path));
  const auto untouched = change_times_below(scene.path);
  REQUIRE(eventually([&] {
    return jobs.within(100ms).statistics().error().detail.ends_with("open it again to use the new one");
  }));
  CHECK(change_times_below(scene.path) == untouched);

  Client later = scene.open();
  REQUIRE(jobs.send("0"));
  REQUIRE(later.close());
  REQUIRE(jobs.send("1"));
  CHECK(drain_bodies(jobs) == numbers_below(2));
  CHECK(client.close());
}

TEST_CASE("moved directory: new shards, backups and the clock file follow a rename (S89)", "[process]") {
  const Scene scene;
  const auto log = std::make_shared<RecordedLog>();
  Node node = Node::open({.data_dir = scene.path, .observer = log}).value();
  std::filesystem::rename(scene.path, scene.parent.inside("moved"));
  REQUIRE(node.create_queue("jobs", {.placement = QueuePlacement::spread}).value().send("0"));
  REQUIRE_FALSE(std::filesystem::exists(scene.path));
  node.confirm_clock();
  CHECK(node.metrics().value().disk.free_bytes > 0);
  REQUIRE(node.backup(scene.parent.inside("copy")));
  REQUIRE(node.close());
  CHECK_THAT(log->warnings(), !ContainsSubstring("CLOCK"));
  REQUIRE(restore(scene.parent.inside("copy"), scene.parent.inside("restored")));
  for (const char* name : {"moved", "restored"}) {
    Node reopened = Node::open({.data_dir = scene.parent.inside(name)}).value();
    CHECK(drain_bodies(reopened.open_queue("jobs").value()) == numbers_below(1));
  }
}

TEST_CASE("moved directory: a client takes over after the link in its path is gone (S88)", "[process]") {
  const Scene scene;
  Client host = scene.open();
  const std::string link = scene.parent.inside("link");
  std::filesystem::create_symlink("data", link);
  Client guest = Client::open({.data_dir = link}).value();
  const Queue jobs = guest.declare_queue("jobs").value();
  std::filesystem::remove(link);
  REQUIRE(host.close());
  REQUIRE(jobs.send("0"));
  CHECK(drain_bodies(jobs) == numbers_below(1));
  CHECK(guest.close());
}

TEST_CASE("moved directory: a node keeps its directory when a link in its path changes (S88)", "[process]") {
  const TemporaryDirectory parent;
  std::filesystem::create_directory(parent.inside("first"));
  std::filesystem::create_directories(parent.inside("second/data"));
  std::filesystem::create_symlink("first", parent.inside("current"));
  Node node = Node::open({.data_dir = parent.inside("current/data/")}).value();
  std::filesystem::remove(parent.inside("current"));
  std::filesystem::create_symlink("second", parent.inside("current"));
  CHECK(node.create_queue("jobs", {.placement = QueuePlacement::spread}).value().send("0"));
  CHECK(node.close());
  CHECK(std::filesystem::is_empty(parent.inside("second/data")));
}

}  // namespace
}  // namespace peerq::test::shared_directory
