// Sends keep their order across leader changes (S61), in virtual time. Forwarded requests go to a stub that
// does not answer them.

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "call/completion.hpp"
#include "call/forwarder.hpp"
#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/made_send.hpp"
#include "node/loop/local_node.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// A stub forwarder that holds requests, and returns them shortly after its peer becomes the leader.
class Beyond final : public node::Forwarder {
 public:
  Beyond(SimRig& rig, std::size_t peer) : scheduler_(&rig.scheduler()), core_(rig.service(peer)) {}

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

/// Identifies the peer in the bodies of its sends.
std::string prefix_of(std::size_t peer) { return std::to_string(peer) + ":"; }

/// Each peer forwards to a `Beyond`.
struct StubbedPeers : SimRig {
  explicit StubbedPeers(std::uint64_t seed = 1) : SimRig({.seed = seed, .disk = {.log_sync = {20ms, 20ms}}}) {
    world.add(prepare("orders"));
    for (std::size_t i = 0; i < size(); ++i)
      local_node(i).root()->set_forwarder(beyond.emplace_back(std::make_shared<Beyond>(*this, i)));
  }

  /// Schedules one send every 10 ms, starting now.
  void send(std::size_t peer, std::size_t count, Milliseconds timeout) {
    for (std::size_t i = 0; i < count; ++i) {
      after(10ms * i, [this, peer, i, timeout] {
        world.queue(peer, "orders", timeout)
            ->send_async(prefix_of(peer) + std::to_string(i), {}, answers[peer]);
      });
    }
  }

  /// Fails the requests that the peer has forwarded.
  void refuse(std::size_t peer) {
    beyond[peer]->refuse();
    run_for(10ms);
  }

  ClusterWorld world{*this};
  std::vector<std::shared_ptr<Beyond>> beyond;
  std::map<std::size_t, Outcomes> answers;
};

}  // namespace

TEST_CASE("a new leader orders its clients' new sends after those returned by the forwarder (S61)") {
  StubbedPeers rig;
  constexpr std::size_t sends = 400;
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    if (peer != rig.first) rig.send(peer, sends, 30s);
  }
  rig.run_for(100ms);
  CHECK(rig.beyond[rig.follower]->bodies().size() >= 5);
  rig.kill(rig.first);
  rig.run_for(6s);
  const std::size_t second = rig.await_leader();
  REQUIRE(second != rig.first);
  CHECK(rig.answers[second].codes() == std::vector<errc>(sends, errc::ok));
  Bodies bodies = receive_bodies(*rig.world.queue(second, "orders", 5s));
  // The third peer may have led for a while.
  std::erase_if(bodies, [&](const std::string& body) { return !body.starts_with(prefix_of(second)); });
  CHECK(bodies == numbered(sends, prefix_of(second)));
  rig.refuse(3 - rig.first - second);
}

TEST_CASE("a former leader forwards no send until it knows the outcome of those it proposed earlier (S61)") {
  StubbedPeers rig;
  constexpr std::size_t sends = 300;
  rig.isolate(rig.first);
  rig.send(rig.first, sends, 30s);
  rig.run_for(2s);
  CHECK(rig.beyond[rig.first]->bodies().empty());
  CHECK(rig.answers[rig.first].codes().empty());
  rig.heal();
  rig.run_for(3s);
  CHECK(rig.beyond[rig.first]->bodies() == numbered(sends, prefix_of(rig.first)));
  rig.refuse(rig.first);
  CHECK(rig.answers[rig.first].codes() == std::vector<errc>(sends, errc::no_quorum));
}

TEST_CASE("a partitioned leader forwards a user's sends in order (S61)") {
  // With an even seed the catalog steps down before the data shard.
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    INFO("seed " << seed);
    StubbedPeers rig(seed);
    const auto core = rig.service(rig.first);
    REQUIRE(rig.node(rig.first).add_user("ann", {.administrator = true}));
    const PrincipalId ann = core->local_node().root()->store().catalog().user("ann")->row.principal;
    const Queue queue = *rig.world.queue(rig.first, "orders", 30s);
    if (seed % 2 == 0) rig.drop_catalog_messages_to(rig.first);
    rig.run_for(seed * 13ms);
    rig.isolate(rig.first);
    rig.drop_messages({});
    constexpr std::size_t sends = 150;
    for (const std::string& body : numbered(sends, prefix_of(rig.first))) {
      const auto send = made_send(queue, body);
      send->origin.principal = ann;
      core->submit(send);
      rig.run_for(10ms);
    }
    rig.heal();
    rig.run_for(3s);
    CHECK(rig.beyond[rig.first]->bodies() == numbered(sends, prefix_of(rig.first)));
    rig.refuse(rig.first);
  }
}

TEST_CASE(
    "without a quorum each send gets exactly one error reply, even behind sends with unknown outcomes") {
  StubbedPeers rig;
  constexpr std::size_t sends = 100;
  rig.isolate(rig.first);
  rig.send(rig.first, sends, 2s);
  rig.run_for(4s);
  rig.refuse(rig.first);
  const auto& answers = rig.answers[rig.first].codes();
  CHECK(answers.size() == sends);
  CHECK(std::count(answers.begin(), answers.end(), errc::ok) == 0);
}

TEST_CASE("a peer that rejected a forwarded send rejects later sends on the same connection (S61)") {
  StubbedPeers rig;
  const auto core = rig.service(rig.follower);
  const auto pass_on = [&](const char* body, const std::shared_ptr<node::ForwardingConnection>& way) {
    const auto send = made_send(*rig.world.queue(rig.first, "orders", 1s), body);
    send->is_forwarded = true;
    send->forwarded_on = way;
    core->call(send);
    return send->error.code;
  };
  const auto way = std::make_shared<node::ForwardingConnection>();
  CHECK(pass_on("one", way) == errc::no_quorum);
  REQUIRE(rig.node(rig.first).transfer_leadership(rig.follower + 1));
  REQUIRE(rig.leader() == rig.follower);
  CHECK(pass_on("two", way) == errc::no_quorum);
  const auto next = std::make_shared<node::ForwardingConnection>();
  CHECK(pass_on("one", next) == errc::ok);
  CHECK(pass_on("two", next) == errc::ok);
}

TEST_CASE("the release of a cancelled receive's messages is forwarded after a leader change (S23)") {
  StubbedPeers rig;
  const auto core = rig.service(rig.first);
  const auto send = made_send(*rig.world.queue(rig.first, "orders", 1s), "one");
  core->call(send);
  const auto request = std::make_shared<node::ReceiveRequest>();
  request->queue = send->queue;
  request->shard = send->shard.load();
  core->submit(request);
  rig.after(5ms, [&] { core->cancel({request}); });
  REQUIRE(rig.run_until([&] { return !request->reply.grants.empty(); }));
  rig.isolate(rig.first);  // The release of the message reaches no other peer.
  rig.run_for(3s);
  REQUIRE(request->error.code == errc::cancelled);
  REQUIRE(request->reply.grants.size() == 1);
  rig.heal();
  rig.run_for(3s);
  const auto& taken = rig.beyond[rig.first]->taken();
  REQUIRE(taken.size() == 1);
  REQUIRE(taken[0]->kind == node::Kind::settle);
  const auto& settle = taken[0]->get<node::SettleRequest>();
  CHECK(settle.epochs.size() == 1);
  CHECK(settle.seals.size() == 1);
}

}  // namespace peerq::test
