// Files that are removed or replaced while a process has their directory open.

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <deque>
#include <filesystem>
#include <fstream>
#include <string>

#include "adapters/storage/lmdb/lmdb_environment.hpp"
#include "api/open/directory_server.hpp"
#include "integration/support/shared_scene.hpp"
#include "support/net/process_facts.hpp"

namespace peerq::test::shared_directory {
namespace {

using Catch::Matchers::ContainsSubstring;

void remove_or_replace(const std::string& path, bool is_replaced) {
  if (!is_replaced) {
    std::filesystem::remove_all(path);
    return;
  }
  std::filesystem::copy(path, path + ".copy");
  std::filesystem::rename(path + ".copy", path);
}

/// Tries the lock as earlier releases do.
bool excludes_earlier_releases(const Scene& scene) {
  const storage::Descriptor file(::open((scene.path + "/LOCK").c_str(), O_RDWR | O_CLOEXEC));
  return file.number() >= 0 && ::flock(file.number(), LOCK_EX | LOCK_NB) != 0;
}

TEST_CASE("removed files: a node stays the only writer without its lock files (S89)", "[process]") {
  const bool is_replaced = GENERATE(false, true);
  CAPTURE(is_replaced);
  const Scene scene;
  ForkedProcess holder([&] {
    Node node = Node::open({.data_dir = scene.path}).value();
    const Queue jobs = node.declare_queue("jobs").value();
    jobs.send("0").value();
    scene.pause_at(1);
    jobs.send("1").value();
    node.close(wait_limit).value();
  });
  scene.await_step(1);
  for (const char* name : {"/LOCK", "/log/lock.mdb", "/state/lock.mdb", "/CLOCK"}) {
    CAPTURE(name);
    remove_or_replace(scene.path + name, is_replaced);
    CHECK(salvage(scene.path, scene.parent.inside("salvaged")).error() == errc::data_dir_locked);
    CHECK(recover_from_lost_majority(scene.path).error() == errc::data_dir_locked);
    REQUIRE(Node::open({.data_dir = scene.path}).error() == errc::data_dir_locked);
  }
  remove_or_replace(scene.path + "/FORMAT", is_replaced);
  CHECK(Node::open({.data_dir = scene.path}).error() == errc::data_dir_locked);
  *scene.step = 2;
  REQUIRE(holder.succeeds());
  Node node = Node::open({.data_dir = scene.path}).value();
  CHECK(drain_bodies(node.open_queue("jobs").value()) == numbers_below(2));
  CHECK(node.close());
}

TEST_CASE("removed files: an emptied directory stays locked, in its own process too (S89)", "[process]") {
  const Scene scene;
  const Node node = Node::open({.data_dir = scene.path}).value();
  std::filesystem::remove(scene.path + "/LOCK");
  CHECK_THAT(backup(scene.path, scene.parent.inside("copy")).error().detail,
             ContainsSubstring("a node of this process has it open"));
  for (const auto& entry : std::filesystem::directory_iterator(scene.path))
    std::filesystem::remove_all(entry);
  CHECK_THAT(Node::open({.data_dir = scene.path}).error().detail,
             ContainsSubstring("already open in this process"));
}

TEST_CASE("removed files: a node of an earlier release is noticed without its LOCK (S89)", "[process]") {
  const bool is_replaced = GENERATE(false, true);
  CAPTURE(is_replaced);
  const Scene scene;
  REQUIRE(ForkedProcess([&] { send_once(scene, "0"); }).succeeds());
  // These are the locks that such a node holds.
  ForkedProcess holder([&] {
    if (::flock(::open((scene.path + "/LOCK").c_str(), O_RDWR), LOCK_EX) != 0)
      throw std::runtime_error("flock failed");
    std::ofstream(scene.path + "/LOCK") << ::getpid() << '\n';
    const auto log = storage::LmdbEnvironment::join({.folder = scene.path + "/log", .map_size = 1}).value();
    scene.pause_at(1);
  });
  scene.await_step(1);
  remove_or_replace(scene.path + "/LOCK", is_replaced);
  for (int attempt = 0; attempt < 2; ++attempt)
    REQUIRE(Node::open({.data_dir = scene.path}).error() == errc::data_dir_locked);
  holder.kill();
  CHECK(Node::open({.data_dir = scene.path}).value().close());
}

TEST_CASE("removed files: a host restores LOCK and SOCKET, and new clients join it (S89)", "[process]") {
  const bool is_node = GENERATE(false, true);
  CAPTURE(is_node);
  const Scene scene;
  ForkedProcess host([&] {
    if (!is_node) return scene.host_until_step_2();
    Node node = Node::open({.data_dir = scene.path, .shared = true}).value();
    scene.pause_at(1);
    node.close(wait_limit).value();
  });
  scene.await_step(1);
  Client early = scene.open();
  const Queue jobs = early.declare_queue("jobs").value();
  int sent = 0;
  const auto check_new_client = [&] {
    Client late = Client::open({.data_dir = scene.path}).value();
    CHECK(late.open_queue("jobs").value().send(std::to_string(sent++)));
    CHECK(jobs.send(std::to_string(sent++)));
    wait_until("a host excludes earlier releases",
               [&] { return scene.host() != 0 && excludes_earlier_releases(scene); });
    REQUIRE(scene.host() == host.id());
    CHECK(late.close());
  };
  std::filesystem::remove(scene.path + "/SOCKET");
  check_new_client();
  std::filesystem::remove(scene.path + "/LOCK");
  check_new_client();
  std::ofstream(scene.path + "/empty").close();
  std::filesystem::rename(scene.path + "/empty", scene.path + "/LOCK");
  std::filesystem::rename(scene.path + "/SOCKET", scene.parent.inside("moved"));
  check_new_client();
  *scene.step = 2;
  REQUIRE(host.succeeds());
  CHECK(drain_bodies(jobs) == numbers_below(sent));
  CHECK(early.close());
}

TEST_CASE("removed files: a client takes over a directory without its FORMAT", "[process]") {
  HostedScene scene;
  const std::uint64_t id = peer_id_of(scene.path).value();
  std::filesystem::remove(scene.path + "/FORMAT");
  CHECK(peer_id_of(scene.path).value() == id);
  Client guest = scene.open();
  const Queue jobs = guest.declare_queue("jobs").value();
  REQUIRE(jobs.send("0"));
  *scene.step = 2;
  REQUIRE(scene.host_process.succeeds());
  REQUIRE(jobs.send("1"));
  CHECK(drain_bodies(jobs) == numbers_below(2));
  CHECK(guest.close());
}

TEST_CASE("removed files: the folders with data have the lock that systemd-tmpfiles respects", "[process]") {
  const Scene scene;
  const auto is_skipped = [&scene](const char* folder) {
    const storage::LockableFile cleaner(scene.path + folder, O_RDONLY | O_DIRECTORY);
    return cleaner.lock_file(LOCK_EX) == EWOULDBLOCK;
  };
  Node node = Node::open({.data_dir = scene.path}).value();
  REQUIRE(
      node.create_queue("jobs", {.partitions = 2, .placement = QueuePlacement::spread}).value().send("0"));
  for (const char* folder : {"/log", "/state", "/shards"}) {
    CAPTURE(folder);
    CHECK(is_skipped(folder));
  }
  CHECK_FALSE(is_skipped(""));  // whoever creates SOCKET takes this lock
  REQUIRE(node.close());
  for (const char* folder : {"/log", "/state"}) CHECK_FALSE(is_skipped(folder));

  const storage::LockableFile cleaner(scene.path + "/log", O_RDONLY | O_DIRECTORY);
  REQUIRE(cleaner.lock_file(LOCK_EX) == 0);
  CHECK(Node::open({.data_dir = scene.path}).value().close());
}

std::size_t inotify_instances() { return open_files().count("anon_inode:inotify"); }

TEST_CASE("removed files: a process has at most 16 inotify instances, and further watches poll",
          "[process]") {
  const TemporaryDirectory directory;
  const std::string file = std::filesystem::canonical(directory.path()) / "file";
  std::ofstream(file).close();
  std::deque<storage::PathEvents> journals(20);
  for (storage::PathEvents& events : journals) events.watch(file);
  CHECK(inotify_instances() == 16);

  std::atomic<int> checks = 0;
  std::atomic<bool> is_repaired = false;
  const auto needs_repair = [&] {
    const bool is_missing = !storage::path_exists(file);
    ++checks;
    return is_missing;
  };
  const detail::DirectoryWatch watch(directory.path(), needs_repair, [&] { is_repaired = true; });
  wait_until("the watch has checked", [&] { return checks > 0; });
  CHECK(inotify_instances() == 16);
  std::filesystem::remove(file);
  wait_until("the file is repaired", [&] { return is_repaired.load(); });
  journals.clear();
  wait_until("one inotify instance is left", [] { return inotify_instances() == 1; });
}

TEST_CASE("removed files: a file in the place of SOCKET is named until it is gone", "[process]") {
  const HostedScene scene;
  std::ofstream(scene.path + "/file") << "text";
  std::filesystem::rename(scene.path + "/file", scene.path + "/SOCKET");
  wait_until("the error names SOCKET", [&] {
    const Error error = Client::open({.data_dir = scene.path, .call_timeout = 1s}).error();
    return error.detail.contains("SOCKET: the path exists and is not a socket");
  });
  std::filesystem::remove(scene.path + "/SOCKET");
  send_once(scene, "job");
  CHECK(scene.host() == scene.host_process.id());
}

TEST_CASE("removed files: a host restores nothing in a directory that is being removed", "[process]") {
  const HostedScene scene;
  std::filesystem::rename(scene.path + "/log", scene.parent.inside("trash"));
  for (const char* name : {"/LOCK", "/SOCKET"}) std::filesystem::remove(scene.path + name);
  CHECK_THAT(Client::open({.data_dir = scene.path, .call_timeout = 1s}).error().detail,
             ContainsSubstring("SOCKET is missing"));
  CHECK_FALSE(std::filesystem::exists(scene.path + "/LOCK"));
  CHECK_FALSE(std::filesystem::exists(scene.path + "/SOCKET"));
}

}  // namespace
}  // namespace peerq::test::shared_directory
