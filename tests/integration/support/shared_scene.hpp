#pragma once
// What the tests of several processes on one data directory share.

#include <sched.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <fstream>
#include <functional>
#include <stdexcept>
#include <string>
#include <vector>

#include "adapters/storage/directory_lock.hpp"
#include "integration/support/forked_process.hpp"
#include "integration/support/queues.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::shared_directory {

/// A data directory, and a number by which its processes take turns.
struct Scene {
  TemporaryDirectory parent;
  std::string path = parent.inside("data");
  SharedWithForks<std::atomic<int>> step;

  Client open() const { return Client::open({.data_dir = path, .call_timeout = wait_limit}).value(); }
  pid_t host() const { return storage::DirectoryLock::last_holder(path); }
  void await_step(int number) const {
    wait_until("the scene reaches step " + std::to_string(number), [&] { return *step >= number; });
  }

  /// Reaches a step, and waits until another process reaches the next.
  void pause_at(int number) const {
    *step = number;
    await_step(number + 1);
  }

  /// For a fork: becomes the host, reaches step 1, and closes at step 2.
  void host_until_step_2() const {
    Client client = open();
    (void)client.declare_queue("jobs").value();
    pause_at(1);
    client.close().value();
  }
};

/// A scene whose directory another process hosts until step 2.
struct HostedScene : Scene {
  HostedScene() { await_step(1); }

  ForkedProcess host_process{[this] { host_until_step_2(); }};
};

inline std::vector<std::string> numbers_below(int count) {
  std::vector<std::string> numbers;
  for (int number = 0; number < count; ++number) numbers.push_back(std::to_string(number));
  return numbers;
}

inline void send_once(const Scene& scene, const std::string& body) {
  Client client = scene.open();
  client.declare_queue("jobs").value().send(body).value();
  client.close(wait_limit).value();
}

inline void write_proc_file(const std::string& path, const std::string& text) {
  if (!(std::ofstream(path) << text << std::flush)) throw std::runtime_error("cannot write " + path);
}

/// For a fork: runs `work` as process 1 of a new PID namespace, with the same user id.
inline void in_pid_namespace(const std::function<void()>& work) {
  const std::string uid = std::to_string(::geteuid());
  const std::string gid = std::to_string(::getegid());
  if (::unshare(CLONE_NEWPID) != 0) {
    if (::unshare(CLONE_NEWUSER | CLONE_NEWPID) != 0)
      throw std::runtime_error("cannot create a PID namespace");
    write_proc_file("/proc/self/setgroups", "deny");
    write_proc_file("/proc/self/uid_map", uid + " " + uid + " 1");
    write_proc_file("/proc/self/gid_map", gid + " " + gid + " 1");
  }
  const pid_t first = ::fork();
  if (first != 0) {
    if (!crash::wait_for(first).clean()) throw std::runtime_error("process 1 has failed");
    return;
  }
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getpid() != 1) ::_exit(1);
  work();
  ::_exit(0);
}

}  // namespace peerq::test::shared_directory
