// UserHandle at the peers of a cluster.

#include "peerq/node_access.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <set>
#include <string>
#include <vector>

#include "integration/spread/spread.hpp"
#include "integration/support/acting_user.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/clustered.hpp"

namespace peerq::test {
namespace {

/// `ann` may send and receive. She receives through `here`, and settles through both handles.
void check_user_settles_at_both(UserHandle& here, UserHandle& there) {
  const Queue queue = here.open_queue("jobs").value();
  const Queue other = there.open_queue("jobs").value();
  CHECK(here.describe_queue("jobs").value().created.time_since_epoch() > 24h);
  CHECK(queue.purge().error() == errc::permission_denied);
  CHECK(queue.statistics().error() == errc::permission_denied);
  CHECK(here.list_users().error() == errc::permission_denied);

  send_all(queue, one_per_group(8));
  const std::string longest_id(limits::attempt_id_size_max, 'a');
  const Delivery first = queue.receive({.wait = wait_limit, .attempt_id = longest_id}).value().at(0);
  CHECK(here.transact(Transaction().erase(first)).error() == errc::ok);
  CHECK(await_delivery(queue).erase().error() == errc::ok);
  CHECK(extend_by_receipts(other, {{await_delivery(queue).receipt(), 0ms}}).value() == ItemCodes{errc::ok});
  std::vector<std::string> receipts(6);
  for (std::string& receipt : receipts) receipt = await_delivery(queue).receipt();
  receipts.emplace_back("junk");
  ItemCodes expected(6, errc::ok);
  expected.push_back(errc::invalid_receipt);
  CHECK(erase_by_receipts(other, receipts).value() == expected);
}

/// A user's calls have no session, so an election on a busy machine would end them with `outcome_unknown`.
void open_with_slow_elections(Clustered& cluster) {
  cluster.set_election_timeout(3s);
  cluster.open();
}

/// Waits until the leaders of new shards are spread over the peers, and every peer is connected to them.
void await_steady_routes(Clustered& cluster, const UserIdentity& user) {
  REQUIRE(eventually([&] {
    const ClusterStatus status = cluster.node(0).cluster_status().value();
    std::set<std::uint64_t> leaders;
    for (const ShardSummary& shard : status.shards) leaders.insert(shard.leader);
    return !leaders.contains(0) && leaders.size() == std::min<std::size_t>(3, status.shards.size());
  }));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    const Queue queue = NodeAccess(cluster.node(peer)).as(user).open_queue("jobs").value();
    REQUIRE(eventually([&] { return queue.purge().error() == errc::permission_denied; }));
  }
}

TEST_CASE("cluster user handle: rights hold and receipts work at every peer", "[cluster][heavy]") {
  Clustered cluster;
  open_with_slow_elections(cluster);
  Node& leader = cluster.node(cluster.leader());
  QueueOptions options{.visibility_timeout = 1h};
  SECTION("on the data shard") { options.partitions = 1; }
  SECTION("on the leader alone") { options.durability = Durability::memory; }
  SECTION("spread") { options = spread_over(3, options); }
  const Queue own = leader.create_queue("jobs", options).value();
  const UserIdentity ann =
      enrol_user(leader, NodeAccess(leader), "ann", "jobs", Rights(Right::send) | Right::receive);
  await_steady_routes(cluster, ann);

  for (std::size_t peer = 0; peer < 3; ++peer) {
    UserHandle here = NodeAccess(cluster.node(peer)).as(ann);
    UserHandle there = NodeAccess(cluster.node((peer + 1) % 3)).as(ann);
    check_user_settles_at_both(here, there);
  }
  CHECK(own.statistics().value().deleted == 24);

  const NodeAccess follower(cluster.node(cluster.follower()));
  const Queue jobs = follower.as(ann).open_queue("jobs").value();
  const Awaited<std::vector<Delivery>> waited;
  jobs.receive_async({.wait = 10min}, waited);
  leader.remove_user("ann").value();
  CHECK(waited.get().error() == errc::permission_denied);
  CHECK(jobs.send("late").error() == errc::permission_denied);
  CHECK(eventually([&] { return follower.find_access_key("ann").error() == errc::auth_failed; }));
}

TEST_CASE("cluster node access: a peer without a leader cannot tell that a key does not exist", "[cluster]") {
  OpenedCluster cluster;
  const std::size_t alone = cluster.follower();
  const NodeAccess access(cluster.node(alone));
  const UserIdentity ann = enrol_user(cluster.node(alone), access, "ann", "*", Right::send);
  cluster.abandon((alone + 1) % 3);
  cluster.abandon((alone + 2) % 3);
  CHECK(eventually([&] { return access.find_access_key("eve").error() == errc::no_quorum; }));
  CHECK(access.find_access_key("ann").value().user.id == ann.id);
}

}  // namespace
}  // namespace peerq::test
