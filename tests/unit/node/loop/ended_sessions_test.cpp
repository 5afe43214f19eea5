// Sessions that have expired take none of the room that a full disk leaves for sessions (S18, S54).

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <utility>
#include <vector>

#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/simulation.hpp"
#include "testkit/dependencies_of.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Reports no room for leases, which leaves the minimum for sessions.
class StoreWithoutLeaseRoom final : public port::Store {
 public:
  explicit StoreWithoutLeaseRoom(std::unique_ptr<port::Store> inner) : inner_(std::move(inner)) {}

  const port::Identity& identity() const noexcept override { return inner_->identity(); }
  port::Log& log() noexcept override { return inner_->log(); }
  port::CatalogMachine& catalog() noexcept override { return inner_->catalog(); }
  port::QueueMachine& queues(ShardId shard) noexcept override { return inner_->queues(shard); }
  Result<void> refresh(ShardId shard) override { return inner_->refresh(shard); }
  port::StoreUsage usage() override {
    port::StoreUsage reported = inner_->usage();
    reported.lease_room = 0;
    return reported;
  }

 private:
  const std::unique_ptr<port::Store> inner_;
};

Node open_without_lease_room(testkit::Simulation& simulation) {
  const port::StoreOptions options{.directory = "simulated",
                                   .initial_configuration = detail::initial_configuration()};
  auto store = simulation.disk().open(options, *simulation.entropy()).value();
  return detail::assemble(
             testkit::dependencies_of(simulation, std::make_unique<StoreWithoutLeaseRoom>(std::move(store))))
      .value();
}

TEST_CASE("every shard forgets an expired session, so that a full disk has room for a new one (S18, S54)") {
  testkit::Simulation simulation;
  Node node = open_without_lease_room(simulation);
  const Queue jobs = node.create_queue("jobs").value();
  std::vector<Session> abandoned;
  Result<Session> opened = node.open_session();
  for (; opened && abandoned.size() < 200; opened = node.open_session()) abandoned.push_back(*opened);
  REQUIRE(opened.error().detail == "no room for more sessions; close some clients");
  simulation.run_for(1h);

  std::vector<std::size_t> remembered;
  const auto& root = detail::Access::state(node)->monitor()->local_node().root();
  for (const ShardId shard : {data_shard, interval_shard, memory_shard})
    root->visit(shard, [&](node::ShardRunner& runner) { remembered.push_back(runner.sessions.size()); });
  simulation.run_for(1s);
  CHECK(remembered == std::vector<std::size_t>{0, 0, 0});
  const Session session = node.open_session().value();
  CHECK(jobs.in(session.request(1)).purge());
}

}  // namespace
}  // namespace peerq::test
