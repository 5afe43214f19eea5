// The limits that hold for the root and all replicas of a node together.

#include <sys/mman.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/disk/map_plan.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "harness/sim/bare_shards.hpp"
#include "harness/sim/virtual_spread_node.hpp"
#include "remote/client/call_table.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t limit_mib = std::size_t{1} << 20;

TEST_CASE("stores that exceed the memory budget together are each held to an equal part of it") {
  const auto share = std::make_shared<storage::DeltaShare>(64 * limit_mib);
  const auto own_limits = storage::DeltaLimits::of(64 * limit_mib, 0);
  storage::DeltaBudget small(own_limits, {}, share);
  {
    storage::DeltaBudget large(own_limits, {}, share);
    large.set_active(data_shard, 12 * limit_mib, 0);
    small.set_active(data_shard, 4 * limit_mib - 1, 0);
    CHECK_FALSE(large.freeze_due(data_shard, 0, 0));
    small.set_active(data_shard, 4 * limit_mib, 0);
    CHECK(large.freeze_due(data_shard, 0, 0));
    CHECK_FALSE(small.freeze_due(data_shard, 0, 0));

    small.set_frozen(data_shard, 4 * limit_mib);
    large.set_frozen(data_shard, 12 * limit_mib - 1);
    CHECK_FALSE(large.exceeded());
    large.set_frozen(data_shard, 12 * limit_mib);
    CHECK(large.exceeded());
    CHECK_FALSE(small.exceeded());
  }
  CHECK(share->bytes == 8 * limit_mib);
  CHECK(share->stores == 1);
}

TEST_CASE("sends that wait on one shard count against max_waiting_bytes on all others") {
  VirtualSpreadNode test(limit_mib);
  const Queue full = test.create_spread("full", {.max_messages = 1, .overflow = Overflow::block});
  const std::vector others{test.create_spread("spread", {}), test.node.create_queue("shared").value()};
  const auto send_to = [&test](const Queue& queue) {
    const auto result = std::make_shared<errc>(errc::timeout);
    queue.send_async(std::string(200'000, 'x'), {},
                     [result](const Result<Sent>& sent) { *result = sent.error().code; });
    test.simulation.run_for(100ms);
    return *result;
  };
  REQUIRE(send_to(full) == errc::ok);
  for (int i = 0; i < 6; ++i) REQUIRE(send_to(full) == errc::timeout);
  for (const Queue& queue : others) CHECK(send_to(queue) == errc::limit_exceeded);
  REQUIRE(test.node.delete_queue("full"));
  for (const Queue& queue : others) CHECK(send_to(queue) == errc::ok);
}

TEST_CASE("the clients of spread shards share one limit on their pending sends") {
  const node::NodeBudgets budgets;
  const auto send = std::make_shared<node::SendRequest>();
  send->payload_bytes = limit_mib;
  const remote::CallTable idle(limit_mib, budgets.waiting_bytes);
  {
    remote::CallTable busy(limit_mib, budgets.waiting_bytes);
    const remote::PendingCall& call = busy.add(send);
    CHECK(idle.check_capacity(*send) == errc::limit_exceeded);
    busy.erase(call);
    CHECK(idle.check_capacity(*send) == errc::ok);
    busy.add(send);
  }
  CHECK(*budgets.waiting_bytes == 0);
}

TEST_CASE("while the node has too many unapplied entries, each shard may have 1 MiB of them") {
  BareShards shards;
  node::Replica& replica = shards.data.replica;
  const auto append = [&replica](std::uint64_t index, std::size_t bytes) {
    replica.log.append({LogIndex(index), Term(1), port::EntryType::command,
                        SharedBytes::copy(as_bytes(std::string(bytes, 'x')))});
  };
  auto& total = *shards.shared.resources.budgets.unapplied_bytes;
  total += limits::unapplied_node_bytes_max;
  append(1, limit_mib / 2);
  CHECK_FALSE(replica.has_too_much_unapplied());
  append(2, limit_mib);
  CHECK(replica.has_too_much_unapplied());
  shards.shared.storage.update_claim(replica.id);
  total -= limits::unapplied_node_bytes_max;
  CHECK_FALSE(replica.has_too_much_unapplied());
  CHECK(total == replica.log.bytes().value());
}

TEST_CASE("the maps of 64 replicas fit the address space of this build at their full size") {
  std::vector<std::pair<void*, std::uint64_t>> maps;
  for (std::size_t replica = 0; replica < limits::shards_max; ++replica) {
    const auto plan =
        storage::plan_maps({}, {.disk_size = std::uint64_t{1} << 50, .is_one_of_many = true}).value();
    CHECK_FALSE(plan.is_limited());
    for (const std::uint64_t bytes : {plan.log.map_size, plan.state.map_size}) {
      maps.emplace_back(::mmap(nullptr, bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0),
                        bytes);
      REQUIRE(maps.back().first != MAP_FAILED);
    }
  }
  for (const auto& [start, bytes] : maps) ::munmap(start, bytes);
}

}  // namespace
}  // namespace peerq::test
