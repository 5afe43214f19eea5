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
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::shared_directory {

using namespace std::chrono_literals;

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

  /// For a fork: becomes the host, reaches step 1, and closes at step 2.
  void host_until_step_2() const {
    Client client = open();
    (void)client.declare_queue("jobs").value();
    *step = 1;
    await_step(2);
    client.close().value();
  }
};

/// Receives and deletes all messages.
inline std::vector<std::string> drain_bodies(const Queue& queue) {
  std::vector<std::string> bodies;
  for (;;) {
    // `receive_and_delete` would not be repeated if the client has yet to notice that its host has gone.
    const auto deliveries = queue.receive({.max_messages = 100}).value();
    if (deliveries.empty()) return bodies;
    for (const Delivery& delivery : deliveries) bodies.emplace_back(delivery.body());
    const auto results = queue.erase(deliveries).value();
    for (const auto& erased : results) (void)erased.value();
  }
}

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
