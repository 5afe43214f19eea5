// New spread shards whose stores find no disk space, although there was enough when they were admitted.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <vector>

#include "call/request.hpp"
#include "harness/sim/virtual_spread_node.hpp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// A node on a small disk, whose shared queue "orders" has one message.
struct CrowdedDisk {
  CrowdedDisk() { node.create_queue("orders").value().send("kept").value(); }

  /// A hook by which another program fills the disk at its `count`th call. What it leaves is enough for the
  /// empty files of a store, but not for their reserves.
  std::function<void()> fill_at(int count) const {
    return [this, count]() mutable {
      if (--count != 0) return;
      const std::string spare = scratch.inside("disk/spare");
      std::ofstream(spare) << std::string(128 << 10, 's');
      disk.fill();
      std::filesystem::remove(spare);
    };
  }
  void restart() {
    REQUIRE(node.close());
    host.reopen();
  }
  void make_room() {
    disk.make_room();
    host.simulation.run_for(5s);
  }
  void drain_orders() {
    const Queue orders = node.open_queue("orders").value();
    CHECK(orders.statistics().value().ready == 1);
    CHECK(orders.receive().value().at(0).erase());
    CHECK(orders.purge());
  }
  void check_creation_recovers() {
    make_room();
    const Queue queue = node.create_queue("wide", two_parts).value();
    CHECK(queue.send("new"));
    CHECK(queue.statistics().value().ready == 1);
  }
  node::RequestPointer submit(node::RequestPointer request) const {
    host.service().submit(request);
    return request;
  }

  const QueueOptions two_parts{.partitions = 2, .placement = QueuePlacement::spread};
  TemporaryDirectory scratch;
  const sandbox::SmallDisk disk{scratch.inside("disk"), 32};
  VirtualSpreadNode host{scratch.inside("disk/data"), 0};
  Node& node = host.node;
};

TEST_CASE("a spread queue is withdrawn if the disk fills while its stores are created (S54)", "[disk]") {
  CrowdedDisk test;
  const int count = GENERATE(1, 2);
  CAPTURE(count);
  SECTION("before the first or second store") { test.host.stores->before_open = test.fill_at(count); }
  SECTION("before the reserve of the log or the state") {
    int opened = 0;
    test.host.stores->before_open = [&test, count, opened]() mutable {
      if (++opened == 2) test.host.files.before_allocation = test.fill_at(count);
    };
  }
  const Error error = test.node.create_queue("wide", test.two_parts).error();
  INFO(error.text());
  REQUIRE(error == errc::storage_full);
  CHECK(test.node.open_queue("wide").error() == errc::queue_not_found);
  test.restart();
  CHECK(test.node.list_queues().value().size() == 1);
  test.drain_orders();
  test.check_creation_recovers();
}

TEST_CASE("concurrent creations and lookups get no handle of a queue that is withdrawn (S6, S54)", "[disk]") {
  CrowdedDisk test;
  std::vector<node::RequestPointer> requests;
  test.host.stores->before_open = [&, fill = test.fill_at(2)] {
    fill();
    requests.push_back(test.submit(node::make_query(node::FindQueue{"wide"})));
  };
  for (const char* name : {"wide", "wide", "other"})
    requests.push_back(test.submit(node::make_command(engine::CreateQueue{name, test.two_parts})));
  test.host.simulation.run_for(1s);
  test.host.stores->before_open = nullptr;
  for (const node::RequestPointer& request : requests) {
    REQUIRE(request->finished());
    INFO(request->error.text());
    const bool came_late = request->kind == node::Kind::query && request->error == errc::queue_not_found;
    CHECK((request->error == errc::storage_full || came_late));
  }
  CHECK(test.node.list_queues().value().size() == 1);
  test.check_creation_recovers();
}

TEST_CASE("a spread queue whose creation was interrupted is refused until its stores fit (S54)", "[disk]") {
  CrowdedDisk test;
  // A file in the place of the second store interrupts the creation where a crash could.
  const std::filesystem::path obstacle = test.host.directory + "/shards/5-2";
  std::filesystem::create_directory(obstacle.parent_path());
  std::ofstream(obstacle).close();
  REQUIRE(test.node.create_queue("wide", test.two_parts).error() == errc::outcome_unknown);
  std::filesystem::remove(obstacle);
  test.disk.fill();
  test.restart();
  REQUIRE(test.node.statistics().value().accepts_sends);

  CHECK(test.node.open_queue("wide").error() == errc::storage_full);
  CHECK(test.node.create_queue("wide", test.two_parts).error() == errc::storage_full);
  CHECK(test.node.update_queue("wide", test.two_parts));
  const Error beside = test.node.create_queue("near", {.partitions = 2, .beside = "wide"}).error();
  CHECK(beside == errc::storage_full);
  CHECK(beside.detail.contains("an earlier spread queue"));
  CHECK(test.node.list_queues().value().size() == 2);
  test.drain_orders();
  if (GENERATE(false, true)) CHECK(test.node.delete_queue("wide"));
  test.check_creation_recovers();
}

TEST_CASE("a queue whose new parts find no space stays usable, and is spread later (S54, S86)", "[disk]") {
  CrowdedDisk test;
  test.host.stores->before_open = test.fill_at(2);
  const auto stage = [&test] { return test.node.describe_queue("orders").value().spreading.value().stage; };
  CHECK(test.node.spread_queue("orders", {.shards = 2}));
  test.restart();
  test.drain_orders();
  CHECK(stage() == SpreadStage::creating);
  test.make_room();
  test.host.simulation.run_for(10s);
  CHECK(stage() == SpreadStage::complete);
}

}  // namespace
}  // namespace peerq::test
