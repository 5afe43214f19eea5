// Client::readiness, metrics and confirm_clock with real processes, threads and sockets.

#include <pthread.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <future>
#include <memory>
#include <vector>

#include "api/node_state.hpp"
#include "call/guard/adapters.hpp"
#include "integration/support/shared_scene.hpp"
#include "peerq/server.hpp"
#include "support/net/fake_peer_service.hpp"

namespace peerq::test::shared_directory {
namespace {

void check_monitoring_of_one_job(Client& client) {
  CHECK(client.readiness().value().ready);
  CHECK(client.confirm_clock());
  const Metrics metrics = client.metrics().value();
  CHECK(metrics.queues.at(0).name == "jobs");
  CHECK(metrics.queues.at(0).statistics.ready == 1);
  CHECK(metrics.disk.free_bytes.has_value());
  CHECK(metrics.memory.budget_bytes == limits::memory_budget_default);
}

TEST_CASE("a process monitors the host of its directory, and itself once it has taken over") {
  HostedScene scene;
  Client client = scene.open();
  client.open_queue("jobs").value().send("one").value();
  check_monitoring_of_one_job(client);
  CHECK(scene.host() == scene.host_process.id());
  scene.host_process.kill();
  check_monitoring_of_one_job(client);
  CHECK(scene.host() == ::getpid());
  REQUIRE(client.close(wait_limit));
  CHECK(client.readiness().error() == errc::closed);
}

TEST_CASE("a node closes while clients read its metrics over TCP") {
  const Scene scene;
  Node served = Node::open({.data_dir = scene.path}).value();
  served.create_queue("jobs").value().send("one").value();
  const Server server = Server::start(served, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  Client client = Client::connect(server.addresses()).value();
  check_monitoring_of_one_job(client);
  std::atomic<int> answers = 0;
  const auto read_until_error = [&] {
    for (;; ++answers) {
      if (const auto metrics = client.metrics(); !metrics) return metrics.error().code;
    }
  };
  std::vector<std::future<errc>> readers;
  for (int i = 0; i < 4; ++i) readers.push_back(std::async(std::launch::async, read_until_error));
  wait_until("the readers have 100 answers", [&] { return answers >= 100; });
  CHECK(served.close(wait_limit));
  for (auto& reader : readers) CHECK(reader.get() == errc::closed);
  CHECK_FALSE(client.readiness().value().alive);
}

/// Makes every new thread fail, through a stack that is larger than the address space.
class NoNewThreads {
 public:
  NoNewThreads() {
    REQUIRE(::pthread_getattr_default_np(&usual_) == 0);
    pthread_attr_t impossible;
    ::pthread_attr_init(&impossible);
    ::pthread_attr_setstacksize(&impossible, std::size_t{1} << 60);
    CHECK(::pthread_setattr_default_np(&impossible) == 0);
    ::pthread_attr_destroy(&impossible);
  }
  NoNewThreads(const NoNewThreads&) = delete;
  NoNewThreads& operator=(const NoNewThreads&) = delete;
  ~NoNewThreads() {
    ::pthread_setattr_default_np(&usual_);
    ::pthread_attr_destroy(&usual_);
  }

 private:
  pthread_attr_t usual_{};
};

TEST_CASE("a host that cannot start a thread refuses metrics and keeps working") {
  const Scene scene;
  Client client = scene.open();
  const Queue jobs = client.declare_queue("jobs").value();
  {
    const NoNewThreads limit;
    CHECK(client.metrics().error() == errc::limit_exceeded);
    CHECK(client.confirm_clock().error() == errc::limit_exceeded);
    CHECK(jobs.send("one"));
  }
  check_monitoring_of_one_job(client);
}

// A simulated node has no exception guard, so the simulations of R41 do not cover this.
TEST_CASE("the exception guard does not hide a rival cluster from readiness (R41)") {
  const Scene scene;
  const Node served = Node::open({.data_dir = scene.path}).value();
  const auto peer = std::make_shared<FakePeerService>(peerq::detail::Access::state(served)->service());
  const auto guarded = node::make_guarded_service(peer);
  REQUIRE(guarded != peer);
  CHECK_FALSE(guarded->has_rival());
  peer->is_rivalled = true;
  CHECK(guarded->has_rival());
}

}  // namespace
}  // namespace peerq::test::shared_directory
