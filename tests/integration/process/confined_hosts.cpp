// Shared directories under other users, in containers and sandboxes, and at resource limits.

#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cerrno>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "integration/support/child_process.hpp"
#include "integration/support/confinement.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/shared_scene.hpp"
#include "peerq/server.hpp"

namespace peerq::test::shared_directory {
namespace {

using Catch::Matchers::ContainsSubstring;
using Catch::Matchers::StartsWith;

constexpr uid_t service_user = 65'534;

/// Creates the empty directory. Every user can look into it.
void prepare_for(const Scene& scene, uid_t owner) {
  std::filesystem::create_directory(scene.path);
  REQUIRE(::chmod(scene.parent.path().c_str(), 0755) == 0);
  REQUIRE(::chmod(scene.path.c_str(), 0755) == 0);
  REQUIRE(::chown(scene.path.c_str(), owner, owner) == 0);
}

std::string files_of_other_users(const Scene& scene) {
  std::string found;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(scene.path)) {
    struct stat status{};
    if (::lstat(entry.path().c_str(), &status) == 0 && status.st_uid != service_user)
      found += entry.path().string() + ' ';
  }
  return found;
}

/// Like a system that has no open file description locks.
void refuse_byte_locks() {
  std::array<sock_filter, 7> filter{{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fcntl, 0, 4),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, args[1])),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, F_OFD_SETLK, 1, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, F_OFD_GETLK, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  }};
  install_filter(filter);
}

void refuse_memfd_create() {
  std::array<sock_filter, 4> filter{{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_memfd_create, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  }};
  install_filter(filter);
}

TEST_CASE("confined hosts: root hosts a user's directory until that user opens it (S88)", "[process]") {
  if (::geteuid() != 0) return;  // only root can change users
  const bool drops_privileges = GENERATE(false, true);
  CAPTURE(drops_privileges);
  const Scene scene;
  prepare_for(scene, service_user);
  ForkedProcess worker([&] {
    become_user(service_user);
    scene.await_step(1);
    Client client = scene.open();
    client.open_queue("jobs").value().send("1").value();
    wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
    scene.pause_at(2);
    client.close(wait_limit).value();
  });
  REQUIRE(in_child([&] {
            Client client = scene.open();
            const Queue jobs = client.declare_queue("jobs").value();
            jobs.send("0").value();
            const std::string foreign = files_of_other_users(scene);
            if (drops_privileges) become_user(service_user);
            scene.pause_at(1);
            jobs.send("2").value();
            *scene.step = 3;
            wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
            if (drain_bodies(jobs) != numbers_below(3)) throw std::runtime_error("wrong messages");
            return foreign + files_of_other_users(scene);
          }) == "");
  CHECK(worker.succeeds());
}

TEST_CASE("confined hosts: root's node admits the owner, and advises other users to chown", "[process]") {
  if (::geteuid() != 0) return;  // only root can change users
  const uid_t owner = GENERATE(uid_t{0}, uid_t{service_user});
  CAPTURE(owner);
  const Scene scene;
  prepare_for(scene, owner);
  ForkedProcess host([&] {
    const Node node = Node::open({.data_dir = scene.path, .shared = true}).value();
    scene.pause_at(1);
  });
  scene.await_step(1);
  const auto open_as = [&](uid_t user) {
    return in_child([&] {
      become_user(user);
      const auto client = Client::open({.data_dir = scene.path});
      return client ? std::string("opened") : client.error().text();
    });
  };
  CHECK(open_as(owner) == "opened");
  CHECK_THAT(open_as(12'345), StartsWith("permission_denied") && ContainsSubstring("chown -R 12345"));
}

TEST_CASE("confined hosts: root refuses the links in a user's directory (S88)", "[process]") {
  if (::geteuid() != 0) return;  // only root can give files away
  const std::string name = GENERATE("LOCK", "CLOCK", "log/lock.mdb", "state/data.mdb", "state", "shards");
  CAPTURE(name);
  const Scene scene;
  prepare_for(scene, service_user);
  REQUIRE(Node::open({.data_dir = scene.path}).value().close());
  const std::string link = scene.path + '/' + name;
  const std::string target = scene.parent.inside("target");
  if (name == "state" || name == "shards") {
    std::filesystem::create_directory(target);
  } else {
    std::ofstream(target).close();
  }
  std::filesystem::remove_all(link);
  std::filesystem::create_symlink(target, link);
  const auto is_refused = ContainsSubstring(link + ": is a symbolic link");
  CHECK_THAT(Node::open({.data_dir = scene.path}).error().text(), is_refused);
  CHECK_THAT(Client::open({.data_dir = scene.path}).error().text(), is_refused);
  CHECK_THAT(backup(scene.path, scene.parent.inside("copy")).error().text(), is_refused);
  CHECK_THAT(salvage(scene.path, scene.parent.inside("saved")).error().text(), is_refused);
  CHECK(std::filesystem::is_empty(target));
}

TEST_CASE("confined hosts: root's salvage refuses a link in the replica of a spread shard", "[process]") {
  if (::geteuid() != 0) return;  // only root can give files away
  const Scene scene;
  prepare_for(scene, service_user);
  Node node = Node::open({.data_dir = scene.path}).value();
  REQUIRE(node.create_queue("q", {.partitions = 1, .placement = QueuePlacement::spread}).value().send("job"));
  REQUIRE(node.close());
  const auto link = std::filesystem::directory_iterator(scene.path + "/shards")->path() / "state/data.mdb";
  std::filesystem::rename(link, scene.parent.inside("target"));
  std::filesystem::create_symlink(scene.parent.inside("target"), link);
  CHECK_THAT(salvage(scene.path, scene.parent.inside("saved")).error().text(),
             ContainsSubstring(link.string() + ": is a symbolic link"));
}

TEST_CASE("confined hosts: root follows links to a user's folders, but no new link to a file", "[process]") {
  if (::geteuid() != 0) return;  // only root can give files away
  const Scene scene;
  prepare_for(scene, service_user);
  REQUIRE(Node::open({.data_dir = scene.path}).value().close());
  std::filesystem::rename(scene.path + "/log", scene.parent.inside("log"));
  std::filesystem::create_symlink(scene.parent.inside("log"), scene.path + "/log");
  Node node = Node::open({.data_dir = scene.path}).value();
  std::filesystem::remove(scene.path + "/CLOCK");
  std::filesystem::create_symlink(scene.parent.inside("target"), scene.path + "/CLOCK");
  node.confirm_clock();
  CHECK(node.declare_queue("jobs").value().send("job"));
  CHECK(node.close());
  CHECK_FALSE(std::filesystem::exists(scene.parent.inside("target")));
}

TEST_CASE("confined hosts: process 1 backs up a node that is process 1 of another container", "[process]") {
  const Scene scene;
  ForkedProcess holder([&] {
    in_pid_namespace([&] {
      Node node = Node::open({.data_dir = scene.path}).value();
      const Queue jobs = node.declare_queue("jobs").value();
      for (const std::string& number : numbers_below(3)) jobs.send(number).value();
      scene.pause_at(1);
      if (drain_bodies(jobs) != numbers_below(3)) throw std::runtime_error("wrong messages");
      node.close(wait_limit).value();
    });
  });
  scene.await_step(1);
  const std::string copy = scene.parent.inside("copy");
  REQUIRE(
      ForkedProcess([&] { in_pid_namespace([&] { (void)backup(scene.path, copy).value(); }); }).succeeds());
  CHECK(ForkedProcess([&] {
          in_pid_namespace([&] {
            const std::string detail = Node::open({.data_dir = scene.path}).error().detail;
            if (!detail.contains("process 1 of another PID namespace")) throw std::runtime_error(detail);
          });
        }).succeeds());
  *scene.step = 2;
  CHECK(holder.succeeds());
  REQUIRE(restore(copy, scene.parent.inside("restored")));
  Node restored = Node::open({.data_dir = scene.parent.inside("restored")}).value();
  CHECK(drain_bodies(restored.open_queue("jobs").value()) == numbers_below(3));
  CHECK(restored.close());
}

TEST_CASE("confined hosts: a backup by process 1 keeps its pages while process 1 restarts", "[process]") {
  constexpr int count = 30;
  const Scene scene;
  const auto body_of = [](int run) { return std::string(100'000, static_cast<char>('a' + run)); };
  ForkedProcess holder([&] {
    in_pid_namespace([&] {
      // Each run replaces all messages, and its close writes them to the state.
      for (int run = 0; run < 5; ++run) {
        Node node = Node::open({.data_dir = scene.path}).value();
        if (run == 1) {
          scene.pause_at(1);
        }
        const Queue jobs = node.declare_queue("jobs").value();
        drain_bodies(jobs);
        for (int sent = 0; sent < count; ++sent) jobs.send(body_of(run)).value();
        node.close(wait_limit).value();
      }
      *scene.step = 3;
    });
  });
  scene.await_step(1);
  const std::string copy = scene.parent.inside("copy");
  const auto pause = [&](const Progress&) {
    if (*scene.step == 1) scene.pause_at(2);
  };
  REQUIRE(ForkedProcess([&] {
            in_pid_namespace([&] { (void)backup(scene.path, copy, {.progress = pause}).value(); });
          }).succeeds());
  CHECK(holder.succeeds());
  REQUIRE(restore(copy, scene.parent.inside("restored")));
  Node restored = Node::open({.data_dir = scene.parent.inside("restored")}).value();
  CHECK((drain_bodies(restored.open_queue("jobs").value()) == std::vector<std::string>(count, body_of(0))));
  CHECK(restored.close());
}

TEST_CASE("confined hosts: a new client learns that the host has no descriptors",
          "[process][no_descriptors]") {
  const Scene scene;
  ForkedProcess host([&] {
    const Client client = scene.open();
    const rlim_t usual = set_soft_limit(RLIMIT_NOFILE, 3);
    scene.pause_at(1);
    set_soft_limit(RLIMIT_NOFILE, usual);
    scene.await_step(3);
  });
  scene.await_step(1);
  wait_until("the error names the limit of open files", [&] {
    const Error error = Client::open({.data_dir = scene.path, .call_timeout = 1s}).error();
    return error.detail.contains("Too many open files (ulimit -n is 3)");
  });
  *scene.step = 2;
  send_once(scene, "job");
  CHECK(storage::read_short_file(scene.path + "/LOCK").value() == std::to_string(host.id()) + '\n');
}

TEST_CASE("confined hosts: a sandbox that refuses memfd_create is named at once", "[process]") {
  const Scene scene;
  const auto names_cause = ContainsSubstring("memfd_create: Operation not permitted");
  CHECK_THAT(in_child([&] {
               refuse_memfd_create();
               return Client::open({.data_dir = scene.path, .call_timeout = 1s}).error().text();
             }),
             StartsWith("not_supported") && names_cause);
  CHECK_THAT(in_child([&] {
               refuse_memfd_create();
               const Node node = Node::open({.data_dir = scene.path}).value();
               return Server::start(node, {"shm://" + scene.parent.inside("socket")}).error().text();
             }),
             StartsWith("not_supported") && names_cause);
}

TEST_CASE("confined hosts: without byte locks a node warns, and stays the only writer (S89)", "[process]") {
  const Scene scene;
  ForkedProcess second([&] {
    refuse_byte_locks();
    scene.await_step(1);
    const Error error = Node::open({.data_dir = scene.path}).error();
    *scene.step = 2;
    if (error != errc::data_dir_locked) throw std::runtime_error("a second node got " + error.text());
  });
  const std::string seen = in_child([&] {
    refuse_byte_locks();
    const auto log = std::make_shared<RecordedLog>();
    const Node node = Node::open({.data_dir = scene.path, .observer = log}).value();
    std::filesystem::remove(scene.path + "/LOCK");
    const Error error = Node::open({.data_dir = scene.path}).error();
    scene.pause_at(1);
    return error.text() + log->warnings();
  });
  CHECK_THAT(seen, StartsWith("data_dir_locked"));
  CHECK_THAT(seen, ContainsSubstring("the directory itself cannot be locked: Invalid argument"));
  CHECK(second.succeeds());
}

TEST_CASE("confined hosts: inproc without its transport says how to supply it", "[process]") {
  const Scene scene;
  Node node = Node::open({.data_dir = scene.path}).value();
  const auto names_remedy = ContainsSubstring("make_inproc_transport");
  CHECK_THAT(Server::start(node, {"inproc://jobs"}).error().detail, names_remedy);
  CHECK_THAT(Client::connect({"inproc://jobs"}).error().detail, names_remedy);
  CHECK(node.close());
}

}  // namespace
}  // namespace peerq::test::shared_directory
