// Whichever allocation fails while a service starts or is destroyed, the process goes on, and no consumer or
// bridge is left running. The scenarios are short, so that every allocation can be tried.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "peerq/bridge.hpp"
#include "properties/allocations/sweep.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"
#ifdef PEERQ_TEST_HTTP
#include "peerq/http.hpp"
#endif

namespace peerq::test {
namespace {

constexpr std::int64_t service_runs_max = 400;

/// `use` starts and destroys a service. A callback that captures the token must be destroyed with it.
template <class Use>
void try_service(AllocationTrial& trial, Use use) {
  auto node = trial.open_undisturbed();
  const auto queue = trial.value_of([&] { return node->open_queue("orders"); });
  if (!queue) return;
  std::weak_ptr<int> held;
  AllocationTrial::attempt([&] {
    const auto token = std::make_shared<int>();
    held = token;
    use(*node, *queue, token);
  });
  FailingAllocations::stop();
  if (!eventually([&] { return held.expired(); })) AllocationTrial::violate("the service is still running");
  trial.check_readiness(*node, *queue);
  trial.close(*node);
}

void start_consumer(AllocationTrial& trial) {
  try_service(trial, [](const Node&, const Queue& queue, const auto& token) {
    const Consumer consumer(queue, {.concurrency = 2}, [token](const Delivery&) { return false; });
  });
}

TEST_CASE("allocations: a consumer starts and is destroyed, or throws") {
  const std::int64_t failures = GENERATE(std::int64_t{1}, FailingAllocations::all);
  CHECK(sweep_allocations(start_consumer, failures, service_runs_max) == "");
}

TEST_CASE("allocations: a handler destroys another consumer without any memory") {
  const TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.inside("data")}).value();
  const Queue commands = node.create_queue("commands").value();
  std::optional other = Consumer(node.create_queue("orders").value(), {}, [](const Delivery&) {});
  REQUIRE(commands.send("stop"));
  std::atomic<bool> is_destroyed{false};
  const FailingAllocations::Exempt exempt;
  const Consumer consumer(commands, {}, [&](const Delivery&) {
    const FailingAllocations failing(0, FailingAllocations::all);
    other.reset();
    is_destroyed = true;
  });
  CHECK(eventually([&] { return is_destroyed.load(); }));
}

void start_bridge(AllocationTrial& trial) {
  try_service(trial, [](const Node&, const Queue& queue, const auto& token) {
    BridgeOptions options;
    options.name = "uplink";
    options.send = [token](BridgeFunction::Batch batch) { return std::vector<BridgeVerdict>(batch.size()); };
    const Bridge bridge(queue, options);
  });
}

TEST_CASE("allocations: a bridge starts and is destroyed, or throws") {
  const std::int64_t failures = GENERATE(std::int64_t{1}, FailingAllocations::all);
  CHECK(sweep_allocations(start_bridge, failures, service_runs_max) == "");
}

#ifdef PEERQ_TEST_HTTP
void start_http_server(AllocationTrial& trial) {
  try_service(trial, [&](const Node& node, const Queue&, const auto&) {
    trial.check(HttpServer::start(node, {"http://127.0.0.1:0"}).error());
  });
}

TEST_CASE("allocations: an HTTP server starts and is destroyed, or fails to start") {
  const std::int64_t failures = GENERATE(std::int64_t{1}, FailingAllocations::all);
  CHECK(sweep_allocations(start_http_server, failures, service_runs_max) == "");
}
#endif

}  // namespace
}  // namespace peerq::test
