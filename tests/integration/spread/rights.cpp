// Each peer checks rights to spread queues in its own copy of the catalog.

#include <atomic>
#include <chrono>
#include <memory>
#include <thread>
#include <utility>

#include "api/node_state.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"

namespace peerq::test {
namespace {

/// Once armed, it stalls its peer's catalog after the next checkpoint, which every change of users causes.
struct CatalogStall final : Observer {
  void event(NodeEvent event, std::string_view subject, std::uint64_t) noexcept override {
    if (event != NodeEvent::checkpoint_done || subject != "catalog" || !is_armed.exchange(false)) return;
    std::this_thread::sleep_for(400ms);
  }

  std::atomic<bool> is_armed{false};
};

TEST_CASE("a slow peer has applied a revocation by the time that it is acknowledged (S84)") {
  Clustered cluster(2, 1, "inproc");
  const auto stall = std::make_shared<CatalogStall>();
  const auto open = [&cluster](std::size_t peer, std::shared_ptr<Observer> observer) {
    NodeOptions options = cluster.options(peer);
    options.cluster->election_timeout = 3s;  // so that the stalled peer counts as reachable
    options.observer = std::move(observer);
    return cluster.open(peer, options);
  };
  REQUIRE(open(0, nullptr));
  Node& leader = cluster.node(0);
  REQUIRE(leader.create_queue("jobs", spread_over(1)));
  REQUIRE(leader.add_user("bob"));
  REQUIRE(leader.grant("bob", "jobs", Right::send));
  REQUIRE(leader.add_peer(cluster.address(1), {.votes = false, .holds_shards = true}));
  REQUIRE(open(1, stall));
  const auto may_send = [&cluster] {
    const auto permissions = detail::Access::state(cluster.node(1))->service()->permissions();
    const auto user = permissions->find("bob");
    return user != nullptr && permissions->check(user->principal(), Right::send, "jobs") == errc::ok;
  };
  REQUIRE(eventually(may_send));
  stall->is_armed = true;
  std::jthread other_change([&leader] { (void)leader.add_user("eve"); });
  REQUIRE(eventually([&] { return !stall->is_armed; }));
  REQUIRE(leader.revoke("bob", "jobs", Right::send));
  CHECK_FALSE(may_send());
}

}  // namespace
}  // namespace peerq::test
