// The simulated transport, and simulated clusters that run the production servers and clients over it.
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/cluster_pipeliner.hpp"
#include "harness/sim/rig.hpp"
#include "testkit/sim_network.hpp"

namespace peerq::test {
namespace {

struct FrameRecorder final : port::ConnectionHandler {
  void on_open() override { is_open = true; }
  void on_frame(SharedBytes frame) override { sizes.push_back(frame.size()); }
  void on_writable() override { ++writable; }
  void on_end(const Error& why) override { end = why.code; }

  bool is_open = false;
  std::vector<std::size_t> sizes;
  int writable = 0;
  std::optional<errc> end;
};

/// An open connection from host 0 to host 1.
struct TwoHosts {
  TwoHosts() {
    auto accept = [this](std::shared_ptr<port::Connection> connection) {
      connection->allow_frames(4'000'000);
      accepted = std::move(connection);
      return at_server;
    };
    listener = server->listen("sim://1", {}, accept).value();
    dialled = client->dial("sim://1", {}, at_client);
    scheduler.run_for(10ms);
    REQUIRE(at_client->is_open);
  }

  void send(std::size_t bytes) const {
    const SharedBytes frame = SharedBytes::copy(as_bytes(std::string(bytes, 'x')));
    REQUIRE(dialled->send({&frame, 1}));
  }

  testkit::SimScheduler scheduler{1};
  testkit::SimLinks links;
  testkit::SimNetwork network{scheduler, links};
  std::shared_ptr<testkit::SimTransport> client = network.attach(0, {});
  std::shared_ptr<testkit::SimTransport> server = network.attach(1, {});
  std::shared_ptr<FrameRecorder> at_client = std::make_shared<FrameRecorder>();
  std::shared_ptr<FrameRecorder> at_server = std::make_shared<FrameRecorder>();
  std::unique_ptr<port::Listener> listener;
  std::shared_ptr<port::Connection> dialled;
  std::shared_ptr<port::Connection> accepted;
};

TEST_CASE("simulated network: a frame takes its size divided by the rate") {
  TwoHosts hosts;
  hosts.network.set_rate(1, 1'000'000);
  hosts.send(2'000'000);
  hosts.scheduler.run_for(1990ms);
  CHECK(hosts.at_server->sizes.empty());
  CHECK(hosts.accepted->received_bytes() > 1'900'000);
  CHECK(hosts.at_client->writable == 1);
  hosts.scheduler.run_for(20ms);
  CHECK(hosts.at_server->sizes == std::vector<std::size_t>{2'000'000});
  CHECK(hosts.network.received_bytes(1) == 2'000'000);
}

TEST_CASE("simulated network: a link of 20 kbit/s shows progress in every second") {
  TwoHosts hosts;
  hosts.network.set_rate(0, 2'500);
  hosts.send(25'000);
  for (std::uint64_t second = 1; second <= 10; ++second) {
    hosts.scheduler.run_for(1s);
    CHECK(hosts.accepted->received_bytes() > 2'500 * (second - 1));
    CHECK(hosts.accepted->received_bytes() <= 2'500 * second);
  }
  hosts.scheduler.run_for(10ms);
  CHECK(hosts.at_server->sizes == std::vector<std::size_t>{25'000});
}

TEST_CASE("simulated network: a cut delays frames and the close behind them") {
  TwoHosts hosts;
  hosts.network.cut(0, 1);
  hosts.send(1);
  hosts.send(2);
  hosts.dialled->close();
  hosts.scheduler.run_for(1s);
  CHECK(hosts.at_server->sizes.empty());
  CHECK(hosts.dialled->unsent_bytes() == 3);
  hosts.network.heal();
  hosts.scheduler.run_for(10ms);
  CHECK(hosts.at_server->sizes == std::vector<std::size_t>{1, 2});
  CHECK(hosts.at_server->end == errc::closed);
  CHECK(hosts.at_client->end == errc::closed);
}

TEST_CASE("simulated network: a frozen process later reads what a sender that has gone had sent") {
  TwoHosts hosts;
  hosts.server->set_frozen(true);
  hosts.send(7);
  CHECK(hosts.dialled->unsent_bytes() == 0);
  hosts.dialled.reset();
  hosts.scheduler.run_for(1s);
  CHECK(hosts.at_server->sizes.empty());
  hosts.server->set_frozen(false);
  hosts.scheduler.run_for(10ms);
  CHECK(hosts.at_server->sizes == std::vector<std::size_t>{7});
  CHECK(hosts.at_server->end == errc::unreachable);
}

TEST_CASE("simulated network: a host without power is silent, and resets connections when it is back") {
  TwoHosts hosts;
  hosts.server->crash(true);
  hosts.send(1);
  const auto second = std::make_shared<FrameRecorder>();
  const auto dial = hosts.client->dial("sim://1", {.timeout = 500ms}, second);
  hosts.scheduler.run_for(1s);
  CHECK_FALSE(hosts.at_client->end);
  CHECK(second->end == errc::timeout);
  const auto restarted = hosts.network.attach(1, {});
  hosts.send(1);
  hosts.scheduler.run_for(10ms);
  CHECK(hosts.at_client->end == errc::unreachable);
}

TEST_CASE("a simulated client has its user's rights, through a follower and after that is killed") {
  SimRig rig({.full_stack = true});
  REQUIRE(rig.node(rig.follower).create_queue("orders"));
  REQUIRE(rig.node(rig.follower).add_user("alice"));
  REQUIRE(rig.node(rig.follower).grant("alice", "orders", Right::send));
  rig.run_for(2s);
  CHECK(rig.connect("mallory", {rig.first}).error() == errc::auth_failed);
  Client client = rig.connect("alice", {rig.follower, rig.first}).value();
  const Queue orders = client.open_queue("orders").value();
  CHECK(orders.send("one"));
  CHECK(orders.receive().error() == errc::permission_denied);
  rig.kill(rig.follower);
  CHECK(orders.send("two"));
  CHECK(rig.queue_at(rig.first, "orders").statistics().value().ready == 2);
}

TEST_CASE("the rate of a simulated client limits both of its directions, and no other client") {
  SimRig rig({.peers = 1, .full_stack = true});
  REQUIRE(rig.node(0).create_queue("photos"));
  REQUIRE(rig.node(0).add_user("alice"));
  REQUIRE(rig.node(0).grant("alice", "photos", Right::send | Right::receive));
  rig.set_client_rate(1, 6'250);
  for (const auto expected : {0s, 4s, 0s}) {
    Client client = rig.connect("alice", {0}).value();
    const Queue photos = client.open_queue("photos").value();
    const SteadyTime began = rig.now();
    REQUIRE(photos.send(std::string(12'500, 'x')));
    REQUIRE(photos.receive());
    CHECK(std::chrono::floor<std::chrono::seconds>(rig.now() - began) == expected);
  }
}

TEST_CASE("the check of pipelined sends rejects reordered, repeated, lost and failed ones") {
  using history::Outcome;
  const std::vector outcomes{Outcome::ok, Outcome::info, Outcome::fail, Outcome::ok};
  CHECK(check_call_order(outcomes, {0, 3}).empty());
  CHECK(check_call_order(outcomes, {0, 1, 3}).empty());
  CHECK(check_call_order(outcomes, {0, 3, 1}) == "S61: send 1 is stored after send 3");
  CHECK(check_call_order(outcomes, {0, 0, 3}) == "S61: send 0 is stored after send 0");
  CHECK(check_call_order(outcomes, {0, 1}) == "I1: send 3 was acknowledged and is not stored");
  CHECK(check_call_order(outcomes, {0, 2, 3}) == "I15: send 2 failed and is stored");
  CHECK(check_call_order(outcomes, {0, 3, 4}) == "I2: send 4 is stored and was never made");
}

}  // namespace
}  // namespace peerq::test
