// Sends keep their order across leader changes (S61), in virtual time. Forwarded requests go to a stub that
// does not answer them.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "harness/sim/one_peer.hpp"
#include "node/call/completion.hpp"
#include "node/call/forwarder.hpp"
#include "node/loop/local_node.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

/// A stub forwarder that holds requests, and returns them shortly after its peer becomes the leader.
class Beyond final : public node::Forwarder {
 public:
  static std::shared_ptr<Beyond> of(SimCluster& cluster, std::size_t peer) {
    auto beyond = std::make_shared<Beyond>(cluster, peer);
    test::root_of(cluster, peer)->set_forwarder(beyond);
    return beyond;
  }
  Beyond(SimCluster& cluster, std::size_t peer)
      : scheduler_(&cluster.scheduler()), core_(test::service_of(cluster, peer)) {}

  void take(std::shared_ptr<node::Request> request) override { taken_.push_back(std::move(request)); }
  void forward_cancellation(const node::Cancellation&) override {}
  void leader_changed(node::LeaderChange change) override {
    const Milliseconds delay = change.is_here ? 50ms : 0ms;
    scheduler_->after(delay, [this, change = std::move(change)]() mutable {
      const auto core = core_.lock();
      if (core == nullptr) return;
      if (change.is_here) {
        for (auto& request : std::exchange(taken_, {})) core->submit(std::move(request));
      }
      change.done();
    });
  }

  const node::Done& taken() const { return taken_; }
  /// Returns the bodies of the held sends.
  std::vector<std::string> bodies() const {
    std::vector<std::string> out;
    const auto core = core_.lock();
    for (const auto& request : taken_) {
      if (request->kind != node::Kind::send) continue;
      const auto& payloads = request->get<node::SendRequest>().payloads;
      out.emplace_back(as_text(core->codec().read_message(payloads.front())->body));
    }
    return out;
  }

  /// Fails all held requests with no_quorum.
  void refuse() {
    const auto core = core_.lock();
    for (const auto& request : taken_) request->error = errc::no_quorum;
    node::complete(core->executor(), taken_);
  }

 private:
  testkit::SimScheduler* scheduler_;
  std::weak_ptr<node::Service> core_;
  node::Done taken_;
};

/// Returns a body that identifies the peer and the send.
std::string body_of(std::size_t peer, std::size_t number) {
  return std::to_string(peer) + ":" + std::to_string(number);
}

struct Scene {
  explicit Scene(std::uint64_t seed = 1) : cluster({.seed = seed, .disk = {.log_sync = {20ms, 20ms}}}) {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    first = cluster.leader().value();
    world.add(cluster.node(first).create_queue("orders").value());
    cluster.scheduler().run_for(1s);
    for (std::size_t i = 0; i < cluster.size(); ++i) beyond.push_back(Beyond::of(cluster, i));
  }

  /// Schedules one send every 10 ms, starting now.
  void send(std::size_t peer, std::size_t count, Milliseconds timeout) {
    for (std::size_t i = 0; i < count; ++i) {
      cluster.scheduler().after(10ms * i, [this, peer, i, timeout] {
        world.queue(peer, "orders", timeout)
            ->send_async(body_of(peer, i), {}, [&told = answers[peer]](const Result<Sent>& sent) {
              told.push_back(sent ? errc::ok : sent.error().code);
            });
      });
    }
  }

  SimCluster cluster;
  test::ClusterWorld world{cluster};
  std::size_t first = 0;
  std::vector<std::shared_ptr<Beyond>> beyond;
  std::map<std::size_t, std::vector<errc>> answers;
};

std::vector<std::string> numbers(std::size_t peer, std::size_t count) {
  std::vector<std::string> out;
  for (std::size_t i = 0; i < count; ++i) out.push_back(body_of(peer, i));
  return out;
}

}  // namespace

TEST_CASE("a new leader orders its clients' new sends after those returned by the forwarder (S61)") {
  Scene scene;
  constexpr std::size_t sends = 400;
  for (std::size_t peer = 0; peer < scene.cluster.size(); ++peer) {
    if (peer != scene.first) scene.send(peer, sends, 30s);
  }
  scene.cluster.scheduler().run_for(100ms);
  CHECK(scene.beyond[(scene.first + 1) % 3]->bodies().size() >= 5);
  scene.cluster.kill(scene.first);
  scene.cluster.scheduler().run_for(6s);
  const std::size_t second = scene.cluster.leader().value();
  REQUIRE(second != scene.first);
  CHECK(scene.answers[second] == std::vector<errc>(sends, errc::ok));
  std::vector<std::string> bodies;
  const auto got = scene.world.queue(second, "orders", 5s)->receive({.max_messages = 1'000}).value();
  for (const auto& delivery : got) {
    // The third peer may have led for a while.
    if (delivery.body().starts_with(body_of(second, 0).substr(0, 2))) bodies.emplace_back(delivery.body());
  }
  CHECK(bodies == numbers(second, sends));
  scene.beyond[3 - scene.first - second]->refuse();
  scene.cluster.scheduler().run_for(10ms);
}

TEST_CASE("a former leader forwards no send until it knows the outcome of those it proposed earlier (S61)") {
  Scene scene;
  constexpr std::size_t sends = 300;
  test::cut_off(scene.cluster, scene.first);
  scene.send(scene.first, sends, 30s);
  scene.cluster.scheduler().run_for(2s);
  CHECK(scene.beyond[scene.first]->bodies().empty());
  CHECK(scene.answers[scene.first].empty());
  scene.cluster.heal();
  scene.cluster.scheduler().run_for(3s);
  CHECK(scene.beyond[scene.first]->bodies() == numbers(scene.first, sends));
  scene.beyond[scene.first]->refuse();
  scene.cluster.scheduler().run_for(10ms);
  CHECK(scene.answers[scene.first] == std::vector<errc>(sends, errc::no_quorum));
}

TEST_CASE("a partitioned leader forwards a user's sends in order (S61)") {
  // With an even seed the catalog steps down before the data shard.
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    Scene scene(seed);
    auto& scheduler = scene.cluster.scheduler();
    const auto core = test::service_of(scene.cluster, scene.first);
    REQUIRE(scene.cluster.node(scene.first).add_user("ann", {.administrator = true}));
    const PrincipalId ann = core->local_node().root()->store().catalog().user("ann")->row.principal;
    const Queue queue = *scene.world.queue(scene.first, "orders", 30s);
    if (seed % 2 == 0) scene.cluster.drop_messages(test::catalog_messages_to(scene.first));
    scheduler.run_for(seed * 13ms);
    test::cut_off(scene.cluster, scene.first);
    scene.cluster.drop_messages({});
    constexpr std::size_t sends = 150;
    for (std::size_t i = 0; i < sends; ++i) {
      const auto send = test::made_send(queue, body_of(scene.first, i));
      send->origin.principal = ann;
      core->submit(send);
      scheduler.run_for(10ms);
    }
    scene.cluster.heal();
    scheduler.run_for(3s);
    CHECK(scene.beyond[scene.first]->bodies() == numbers(scene.first, sends));
    scene.beyond[scene.first]->refuse();
    scheduler.run_for(10ms);
  }
}

TEST_CASE(
    "without a quorum each send gets exactly one error reply, even behind sends with unknown outcomes") {
  Scene scene;
  constexpr std::size_t sends = 100;
  test::cut_off(scene.cluster, scene.first);
  scene.send(scene.first, sends, 2s);
  scene.cluster.scheduler().run_for(4s);
  scene.beyond[scene.first]->refuse();
  scene.cluster.scheduler().run_for(10ms);
  const auto& answers = scene.answers[scene.first];
  CHECK(answers.size() == sends);
  CHECK(std::count(answers.begin(), answers.end(), errc::ok) == 0);
}

TEST_CASE("a peer that rejected a forwarded send rejects later sends on the same connection (S61)") {
  Scene scene;
  const std::size_t second = (scene.first + 1) % 3;
  const auto core = detail::Access::state(scene.cluster.node(second))->service();
  const auto pass_on = [&](const char* body, const std::shared_ptr<node::ForwardingConnection>& way) {
    const auto send = test::made_send(*scene.world.queue(scene.first, "orders", 1s), body);
    send->is_forwarded = true;
    send->forwarded_on = way;
    core->call(send);
    return send->error.code;
  };
  const auto way = std::make_shared<node::ForwardingConnection>();
  CHECK(pass_on("one", way) == errc::no_quorum);
  REQUIRE(scene.cluster.node(scene.first).transfer_leadership(second + 1));
  REQUIRE(scene.cluster.leader() == second);
  CHECK(pass_on("two", way) == errc::no_quorum);
  const auto next = std::make_shared<node::ForwardingConnection>();
  CHECK(pass_on("one", next) == errc::ok);
  CHECK(pass_on("two", next) == errc::ok);
}

TEST_CASE("the release of a cancelled receive's messages is forwarded after a leader change (S23)") {
  Scene scene;
  const auto core = detail::Access::state(scene.cluster.node(scene.first))->service();
  const auto send = test::made_send(*scene.world.queue(scene.first, "orders", 1s), "one");
  core->call(send);
  const auto request = std::make_shared<node::ReceiveRequest>();
  request->queue = send->queue;
  request->shard = send->shard.load();
  request->inline_done = true;
  // The release of the message has been proposed by now, but reaches no other peer.
  request->on_done = [&scene](const node::Request&) { test::cut_off(scene.cluster, scene.first); };
  core->submit(request);
  scene.cluster.scheduler().after(5ms, [&] { core->cancel({request}); });
  scene.cluster.scheduler().run_for(2s);
  REQUIRE(request->error.code == errc::cancelled);
  REQUIRE(request->reply.grants.size() == 1);
  scene.cluster.heal();
  scene.cluster.scheduler().run_for(3s);
  const auto& taken = scene.beyond[scene.first]->taken();
  REQUIRE(taken.size() == 1);
  REQUIRE(taken[0]->kind == node::Kind::settle);
  const auto& settle = taken[0]->get<node::SettleRequest>();
  CHECK(settle.epochs.size() == 1);
  CHECK(settle.seals.size() == 1);
}
