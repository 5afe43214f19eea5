// Several real processes on one data directory. A test forks them all before it opens anything itself.

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <future>
#include <list>
#include <string>
#include <thread>
#include <vector>

#include "adapters/storage/directory_lock.hpp"
#include "integration/support/child_process.hpp"
#include "integration/support/confinement.hpp"
#include "integration/support/forked_process.hpp"
#include "integration/support/shared_scene.hpp"
#include "os/close_on_fork.hpp"
#include "peerq/peerq.hpp"
#include "support/net/process_facts.hpp"
#include "support/sanitized.hpp"

namespace peerq::test::shared_directory {
namespace {

using Catch::Matchers::ContainsSubstring;

/// How often the threads of peerq in this process have gone to sleep.
std::uint64_t library_wakeups(pid_t process) {
  std::uint64_t total = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/" + std::to_string(process) + "/task")) {
    std::ifstream status(task.path() / "status");
    std::string word;
    if (!(status >> word >> word) || !word.starts_with("peerq-")) continue;
    while (status >> word && word != "voluntary_ctxt_switches:") {
    }
    std::uint64_t count = 0;
    status >> count;
    total += count;
  }
  return total;
}

TEST_CASE("shared directory: 32 processes open a missing directory at once (S88)", "[process]") {
  constexpr int count = 32;
  Scene scene;
  scene.path = scene.parent.inside("missing/too/data");
  std::list<ForkedProcess> processes;
  for (const std::string& number : numbers_below(count)) {
    processes.emplace_back([&] {
      ++*scene.step;
      scene.await_step(count);
      send_once(scene, number);
    });
  }
  for (ForkedProcess& process : processes) CHECK(process.succeeds());
  Client client = scene.open();
  const auto bodies = drain_bodies(client.open_queue("jobs").value());
  CHECK(std::ranges::is_permutation(bodies, numbers_below(count)));
  CHECK(client.close());
  CHECK_FALSE(std::filesystem::exists(scene.path + "/SOCKET"));
}

TEST_CASE("shared directory: the host's exit or death is only a delay (S88)", "[process]") {
  const bool is_killed = GENERATE(false, true);
  CAPTURE(is_killed);
  HostedScene scene;
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  const Queue polled = client.declare_queue("polled").value();
  const Queue consumed = client.declare_queue("consumed").value();
  const Queue ordered = client.declare_queue("ordered", {.type = QueueType::fifo}).value();
  REQUIRE(jobs.send("leased"));
  const Delivery leased = jobs.receive({.visibility_timeout = 1h}).value().at(0);
  auto long_poll = std::async(std::launch::async, [&] {
    auto received = polled.receive({.wait = wait_limit});
    for (int polls = 1; polls < 10 && received && received->empty(); ++polls)
      received = polled.receive({.wait = wait_limit});
    return received;
  });
  std::atomic<int> handled = 0;
  Consumer consumer(consumed, [&](const Delivery&) { ++handled; });
  REQUIRE(scene.host() == scene.host_process.id());

  // The host ends in the middle of these sends. Their deduplication ids would hide a repeat from the queue,
  // so `jobs` gets them too.
  constexpr int count = 400;
  std::atomic<int> acknowledged = 0;
  const auto note = [&](const Result<Sent>& sent) { acknowledged += sent && !sent->deduplicated ? 1 : 0; };
  for (const std::string& number : numbers_below(count)) {
    ordered.send_async(number, {.group_id = "g", .deduplication_id = number}, note);
    jobs.send_async(number, {}, note);
    if (number != "200") continue;
    if (is_killed) scene.host_process.kill();
    *scene.step = 2;
  }
  if (!is_killed) REQUIRE(scene.host_process.succeeds());
  wait_until("all sends are acknowledged", [&] { return acknowledged == 2 * count; });
  CHECK(scene.host() == ::getpid());
  CHECK(drain_bodies(ordered) == numbers_below(count));
  CHECK(drain_bodies(jobs) == numbers_below(count));
  CHECK(leased.erase());
  REQUIRE(polled.send("awaited"));
  CHECK(long_poll.get().value().at(0).body() == "awaited");
  REQUIRE(consumed.send("handled"));
  wait_until("the message is handled", [&] { return handled == 1; });
  CHECK(consumer.status());
  CHECK(client.close());
}

TEST_CASE("shared directory: a path of 300 bytes is shared", "[process]") {
  Scene scene;
  scene.path = scene.parent.inside(std::string(150, 'a') + "/" + std::string(150, 'b'));
  ForkedProcess host([&] { scene.host_until_step_2(); });
  scene.await_step(1);
  Client client = scene.open();
  CHECK(client.open_queue("jobs"));
  CHECK(scene.host() == host.id());
  host.kill();
  CHECK(client.open_queue("jobs"));
  CHECK(client.close());
}

TEST_CASE("shared directory: processes that are both number 1 in their PID namespaces share it",
          "[process]") {
  const Scene scene;
  ForkedProcess first([&] { in_pid_namespace([&] { scene.host_until_step_2(); }); });
  scene.await_step(1);
  ForkedProcess second([&] {
    in_pid_namespace([&] {
      Client client = scene.open();
      const Queue jobs = client.open_queue("jobs").value();
      jobs.send("as a client").value();
      scene.pause_at(2);
      jobs.send("as the host").value();
      client.close().value();
    });
  });
  CHECK(first.succeeds());
  *scene.step = 3;
  CHECK(second.succeeds());
  Client client = scene.open();
  CHECK(drain_bodies(client.open_queue("jobs").value()) ==
        std::vector<std::string>{"as a client", "as the host"});
  CHECK(client.close());
}

TEST_CASE("shared directory: a stopped host keeps the lock, and timeouts name it (S88)", "[process]") {
  const HostedScene scene;
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  REQUIRE(jobs.send("before"));
  REQUIRE(::kill(scene.host_process.id(), SIGSTOP) == 0);
  REQUIRE(::waitpid(scene.host_process.id(), nullptr, WUNTRACED) == scene.host_process.id());

  const auto names_host = ContainsSubstring("process " + std::to_string(scene.host_process.id()));
  const Error unsent = jobs.within(200ms).send("too late").error();
  CHECK((unsent == errc::outcome_unknown || unsent == errc::timeout));  // the latter if it never left
  CHECK_THAT(unsent.detail, names_host);
  const Error unopened = Client::open({.data_dir = scene.path, .call_timeout = 1s}).error();
  CHECK(unopened == errc::timeout);
  CHECK_THAT(unopened.detail, names_host);
  CHECK(scene.host() == scene.host_process.id());

  auto waiting = std::async(std::launch::async, [&] { return jobs.send("after"); });
  REQUIRE(::kill(scene.host_process.id(), SIGCONT) == 0);
  CHECK(waiting.get());
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"before", "after"});
  CHECK(client.close());
}

TEST_CASE("shared directory: a lease expires between short runs (S2)", "[process]") {
  const Scene scene;
  const auto short_run = [&](Milliseconds lease) {
    return in_child([&] {
      Client client = scene.open();
      const auto deliveries =
          client.open_queue("jobs").value().receive({.visibility_timeout = lease}).value();
      if (lease == 1s && !deliveries.empty()) ::kill(::getpid(), SIGKILL);
      return deliveries.empty() ? std::string("nothing") : std::string(deliveries[0].body());
    });
  };
  REQUIRE(ForkedProcess([&] { send_once(scene, "job"); }).succeeds());
  REQUIRE_THAT(short_run(1s), ContainsSubstring("signal 9"));
  std::this_thread::sleep_for(1'100ms);
  CHECK(short_run(1h) == "job");
  CHECK(short_run(1h) == "nothing");
}

TEST_CASE("shared directory: a holder that does not share is named, and waited for", "[process]") {
  const Scene scene;
  REQUIRE(ForkedProcess([&] { send_once(scene, "job"); }).succeeds());
  // This is all that a released version does to the lock.
  ForkedProcess holder([&] {
    const int lock = ::open((scene.path + "/LOCK").c_str(), O_RDWR);
    if (::flock(lock, LOCK_EX) != 0) throw std::runtime_error("flock failed");
    std::ofstream(scene.path + "/LOCK") << ::getpid() << '\n';
    scene.pause_at(1);
  });
  scene.await_step(1);
  const Error locked = Client::open({.data_dir = scene.path, .call_timeout = 1s}).error();
  CHECK(locked == errc::data_dir_locked);
  CHECK_THAT(locked.detail, ContainsSubstring(std::to_string(holder.id()) + ", which does not share it"));

  auto opening = std::async(std::launch::async, [&] { return scene.open(); });
  CHECK(opening.wait_for(100ms) == std::future_status::timeout);
  holder.kill();
  Client client = opening.get();
  CHECK(drain_bodies(client.open_queue("jobs").value()) == std::vector<std::string>{"job"});
  CHECK_THAT(Node::open({.data_dir = scene.path}).error().detail, ContainsSubstring("Client::open"));
  CHECK(client.close());
}

TEST_CASE("shared directory: neither the host nor a client polls while idle", "[process][heavy]") {
  const HostedScene scene;
  Client client = scene.open();
  REQUIRE(client.open_queue("jobs"));
  // Longer than the intervals at which an ordinary client pings and an ordinary server polls.
  constexpr auto quiet_time = 3'500ms;
  std::uint64_t wakeups = 0;
  auto quiet_since = std::chrono::steady_clock::now();
  wait_until("the threads are idle", [&] {
    std::this_thread::sleep_for(50ms);
    const std::uint64_t now = library_wakeups(scene.host_process.id()) + library_wakeups(::getpid());
    if (std::exchange(wakeups, now) != now) quiet_since = std::chrono::steady_clock::now();
    return std::chrono::steady_clock::now() - quiet_since >= quiet_time;
  });
  CHECK(wakeups > 0);
  CHECK(client.close());
}

TEST_CASE("shared directory: root is only a client where its files would not be the owner's (S88)",
          "[process]") {
  if (::geteuid() != 0) {
    // Without the privilege to change users, a link has to stand in for a file of another user.
    const Scene own;
    std::filesystem::create_directory(own.path);
    std::filesystem::create_symlink("/", own.path + "/FORMAT");
    CHECK(Client::open({.data_dir = own.path}).error() == errc::permission_denied);
    return;
  }
  constexpr uid_t owner = 65'534;
  const Scene scene;
  std::filesystem::permissions(scene.parent.path(), std::filesystem::perms::all);
  ForkedProcess host([&] {
    become_user(owner);
    scene.host_until_step_2();
  });
  scene.await_step(1);
  CHECK(in_child([&] {
          become_user(owner - 1);
          return std::string(name_of(Client::open({.data_dir = scene.path}).error().code));
        }) == "permission_denied");
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  CHECK(jobs.send("from root"));
  REQUIRE(::chmod(scene.path.c_str(), 0777) == 0);
  REQUIRE(::chown(scene.path.c_str(), 0, 0) == 0);
  *scene.step = 2;
  REQUIRE(host.succeeds());

  CHECK(Client::open({.data_dir = scene.path}).error() == errc::permission_denied);
  CHECK_THAT(jobs.within(100ms).statistics().error().detail, ContainsSubstring("belongs to uid 65534"));
  CHECK(client.close());
  for (const auto& entry : std::filesystem::recursive_directory_iterator(scene.path)) {
    struct stat status{};
    CHECK((::stat(entry.path().c_str(), &status) == 0 && status.st_uid == owner));
  }
}

TEST_CASE("shared directory: a shared node takes over from a host, and hands back (S88)", "[process]") {
  const bool is_closed = GENERATE(true, false);
  HostedScene scene;
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  REQUIRE(jobs.send("first"));
  {
    Node node = Node::open({.data_dir = scene.path, .shared = true}).value();
    CHECK(scene.host() == ::getpid());
    CHECK(Node::open({.data_dir = scene.path, .shared = true}).error() == errc::data_dir_locked);
    CHECK(jobs.send("second"));
    CHECK(node.open_queue("jobs").value().statistics().value().ready == 2);
    if (is_closed) CHECK(node.close());
  }
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"first", "second"});
  *scene.step = 2;
  CHECK(scene.host_process.succeeds());
  CHECK(client.close());
}

TEST_CASE("shared directory: a host whose node fails unlocks it (S88)", "[process]") {
  const Scene scene;
  ForkedProcess host([&] {
    Client client = scene.open();
    const Queue jobs = client.declare_queue("jobs").value();
    scene.pause_at(1);
    std::signal(SIGXFSZ, SIG_IGN);
    set_soft_limit(RLIMIT_FSIZE, 0);
    jobs.send("fails the node").value();
    scene.await_step(3);
    jobs.send("through the next host").value();
  });
  scene.await_step(1);
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  const Queue consumed = client.declare_queue("consumed").value();
  std::atomic<int> handled = 0;
  Consumer consumer(consumed, [&](const Delivery&) { ++handled; });
  REQUIRE(consumed.send("before"));
  wait_until("the first message is deleted", [&] { return consumed.statistics().value().deleted == 1; });
  *scene.step = 2;
  wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
  REQUIRE(consumed.send("after"));
  wait_until("the consumer handles it or stops", [&] { return handled == 2 || !consumer.status(); });
  CHECK(consumer.status());
  *scene.step = 3;
  CHECK(host.succeeds());
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"fails the node", "through the next host"});
  CHECK(client.close());
}

TEST_CASE("shared directory: calls wait for the next host while a failed node keeps the lock", "[process]") {
  const Scene scene;
  ForkedProcess host([&] {
    Node node = Node::open({.data_dir = scene.path, .shared = true}).value();
    const Queue jobs = node.declare_queue("jobs").value();
    scene.pause_at(1);
    std::signal(SIGXFSZ, SIG_IGN);
    set_soft_limit(RLIMIT_FSIZE, 0);
    if (jobs.send("lost")) throw std::runtime_error("no failure");
    scene.pause_at(3);
  });
  scene.await_step(1);
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value();
  scene.pause_at(2);
  auto sending = std::async(std::launch::async, [&] { return jobs.send("delayed"); });
  CHECK(sending.wait_for(300ms) == std::future_status::timeout);
  host.kill();
  CHECK(sending.get());
  CHECK(drain_bodies(jobs) == std::vector<std::string>{"delayed"});
  CHECK(client.close());
}

TEST_CASE("shared directory: a host that exits without close keeps the interval sends of others",
          "[process]") {
  const Scene scene;
  ForkedProcess host([&] {
    const Client client = scene.open();
    scene.pause_at(1);
  });
  scene.await_step(1);
  Client client = scene.open();
  const Queue jobs = client
                         .create_queue("jobs", {.durability = Durability::interval,
                                                .sync_interval = limits::sync_interval_max})
                         .value();
  for (const std::string& number : numbers_below(3)) REQUIRE(jobs.send(number));
  *scene.step = 2;
  REQUIRE(host.succeeds());
  CHECK(drain_bodies(jobs) == numbers_below(3));
  CHECK(client.close());
}

TEST_CASE("shared directory: the host's options apply", "[process]") {
  const Scene scene;
  ForkedProcess host([&] {
    const Client client = Client::open({.data_dir = scene.path, .max_disk_bytes = 4 << 20}).value();
    scene.pause_at(1);
  });
  scene.await_step(1);
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  const std::string body(200'000, 'x');
  Result<Sent> sent = jobs.send(body);
  for (int sends = 1; sends < 40 && sent; ++sends) sent = jobs.send(body);
  CHECK(sent.error() == errc::storage_full);
  host.kill();
  wait_until("this process is the host", [&] { return scene.host() == ::getpid(); });
  for (int sends = 0; sends < 25; ++sends) CHECK(jobs.send(body));
  CHECK(client.close());
}

TEST_CASE("shared directory: a host that cannot listen unlocks it", "[process]") {
  const Scene scene;
  std::filesystem::create_directories(scene.path + "/SOCKET");
  const Error error = Client::open({.data_dir = scene.path}).error();
  CHECK(error == errc::not_supported);
  CHECK_THAT(error.detail, ContainsSubstring("SOCKET: the path exists and is not a socket"));
  CHECK(Node::open({.data_dir = scene.path}).value().close());
}

TEST_CASE("shared directory: one that is completed while an opener waits is not taken for unfinished",
          "[process]") {
  const Scene scene;
  ForkedProcess creator([&] { send_once(scene, "job"); });
  const pid_t exited = creator.id();
  REQUIRE(creator.succeeds());
  std::filesystem::rename(scene.path + "/FORMAT", scene.parent.inside("FORMAT"));
  auto lock = storage::DirectoryLock::take(scene.path).value();
  std::ofstream(scene.path + "/LOCK") << exited << '\n';  // an opener waits for such a holder
  auto opening = std::async(std::launch::async, [&] { return Node::open({.data_dir = scene.path}).error(); });
  wait_until("the node has opened the lock file", [&] {
    const auto lock_files =
        std::ranges::count_if(open_files(), [](const auto& file) { return file.ends_with("/LOCK"); });
    return lock_files > 1 || opening.wait_for(0s) == std::future_status::ready;
  });
  std::filesystem::rename(scene.parent.inside("FORMAT"), scene.path + "/FORMAT");
  lock.reset();
  CHECK(opening.get() == errc::data_dir_locked);
}

TEST_CASE("shared directory: a fork does not inherit a descriptor that is just being created", "[process]") {
  std::future<crash::Ended> child;
  storage::Descriptor file;
  const auto marked = os::CloseOnFork::of_new([&] {
    const int descriptor = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    file = storage::Descriptor(descriptor);
    child = std::async(std::launch::async, [descriptor] {
      const pid_t forked = ::fork();
      if (forked == 0) ::_exit((::fcntl(descriptor, F_GETFL) & O_PATH) != 0 ? 0 : 1);
      return crash::wait_for(forked);
    });
    child.wait_for(100ms);
    return descriptor;
  });
  CHECK(child.get().clean());
}

TEST_CASE("shared directory: a removed directory is not created again", "[process]") {
  HostedScene scene;
  Client client = scene.open();
  const Queue jobs = client.open_queue("jobs").value().within(100ms);
  std::filesystem::rename(scene.path, scene.parent.inside("trash"));
  scene.host_process.kill();
  wait_until("the removal is reported",
             [&] { return jobs.statistics().error().detail.ends_with("was removed while it was in use"); });
  CHECK_FALSE(std::filesystem::exists(scene.path));
  CHECK(client.close());
}

TEST_CASE("shared directory: options that cannot work are refused", "[process]") {
  const Scene scene;
  CHECK(Client::open({}).error() == errc::invalid_argument);
  CHECK(Client::open({.data_dir = scene.path, .cluster = ClusterOptions()}).error() == errc::not_supported);
  std::ofstream(scene.parent.inside("file")) << "text";
  CHECK(Client::open({.data_dir = scene.parent.inside("file")}).error() == errc::data_dir_unsupported);
  CHECK_FALSE(std::filesystem::exists(scene.path));
  Client client = scene.open();
  CHECK(client.create_queue("cache", {.durability = Durability::memory}).error() == errc::not_supported);
  CHECK(client.declare_queue("cache", {.durability = Durability::memory}).error() == errc::not_supported);
  Client allowed = Client::open({.data_dir = scene.path, .allow_memory_queues = true}).value();
  CHECK(allowed.create_queue("cache", {.durability = Durability::memory}));
  CHECK(client.close());
  CHECK(allowed.open_queue("cache"));
  CHECK(allowed.close());
}

TEST_CASE("shared directory: a fork of the host opens it again, and outlives its parent", "[process]") {
  const Scene scene;
  ForkedProcess parent([&] {
    Client inherited = scene.open();
    const Queue jobs = inherited.declare_queue("jobs").value();
    if (::fork() != 0) scene.await_step(3);
    if (jobs.send("never").error() != errc::forked) ::_exit(1);
    // The sanitizers do not support threads in the fork of a process that has some.
    if (is_sanitized) {
      scene.pause_at(1);
      ::_exit(0);
    }
    Client client = scene.open();
    client.open_queue("jobs").value().send("through the parent").value();
    scene.pause_at(1);
    client.open_queue("jobs").value().send("as the host").value();
    client.close().value();
    *scene.step = 3;
    ::_exit(0);
  });
  scene.await_step(1);
  parent.kill();
  if (!is_sanitized) {
    scene.pause_at(2);
  }
  Client client = scene.open();
  CHECK(drain_bodies(client.open_queue("jobs").value()).size() == (is_sanitized ? 0 : 2));
  *scene.step = 3;
  CHECK(client.close());
}

}  // namespace
}  // namespace peerq::test::shared_directory
