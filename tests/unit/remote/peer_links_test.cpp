// Peers of one cluster in virtual time, on one node and a network that a test can disturb.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/forwarding.hpp"
#include "support/net/wire.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct PeerScene {
  std::unique_ptr<TestPeer> open(std::uint64_t id, ClusterId cluster = {{std::byte{7}}}) {
    return std::make_unique<TestPeer>(
        node,
        TestPeerOptions{.id = PeerId(id), .address = address(id), .transports = {wire}, .cluster = cluster});
  }
  static std::string address(std::uint64_t id) { return "inproc://peer" + std::to_string(id); }
  static std::vector<port::Server> servers(const std::vector<std::uint64_t>& ids) {
    std::vector<port::Server> out;
    for (const std::uint64_t id : ids) out.push_back({PeerId(id), address(id), port::ServerRole::voter});
    return out;
  }
  void run_for(std::chrono::nanoseconds time) { simulation.run_for(time); }
  std::vector<std::string> warnings() const { return simulation.observer()->lines(LogLevel::warning); }

  testkit::Simulation simulation;
  std::shared_ptr<testkit::SimExecutor> network =
      std::make_shared<testkit::SimExecutor>(simulation.scheduler());
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(make_inproc_transport({.executor = network}));
  Node node = testkit::open_node(simulation).value();
};

port::PeerEnvelope entry(std::uint64_t previous, const std::string& body) {
  port::AppendEntries append{LogIndex(previous), Term(1), LogIndex(1), {}};
  append.records.push_back(
      {LogIndex(previous + 1), Term(2), port::EntryType::command, SharedBytes::copy(as_bytes(body))});
  return {data_shard, port::PeerMessage{PeerId(2), Term(2), std::move(append)}};
}

/// Says what it is told to, and keeps what the other side answered last.
class Caller final : public port::ConnectionHandler {
 public:
  void on_open() override {}
  void on_frame(SharedBytes frame) override {
    auto* const message = decoder_->decode(std::move(frame)).value().message;
    if (const auto* refusal = std::get_if<port::Refusal>(message)) refused = refusal->error.code;
    is_in = is_in || std::holds_alternative<port::Welcome>(*message);
  }
  void on_end(const Error&) override { has_ended = true; }

  bool is_in = false;
  bool has_ended = false;
  errc refused = errc::ok;

 private:
  const std::unique_ptr<port::FrameDecoder> decoder_ = wire::make_protocol_codec()->make_decoder();
};

}  // namespace

TEST_CASE("peers: a client connection cannot send peer messages, and vice versa") {
  PeerScene scene;
  const auto one = scene.open(1);
  one->links->connect(PeerScene::servers({1, 2}), {});
  const auto caller = std::make_shared<Caller>();
  const auto connection = scene.wire->dial(PeerScene::address(1), {}, caller);
  const auto say = [&](const port::ProtocolMessage& message) {
    REQUIRE(connection->send(wire::make_protocol_codec()->encode(message)));
    scene.run_for(1ms);
  };
  port::Call call;
  call.body = port::Ask{};
  say(port::Hello{.features = remote::feature_last_release, .cluster = {}});
  SECTION("a client with a peer's words") {
    say(port::Login());
    REQUIRE(caller->is_in);
    say(port::PeerEnvelopes{});
  }
  SECTION("a client with the call of somebody else") {
    say(port::Login());
    call.principal = PrincipalId(0);
    say(call);
  }
  SECTION("a peer with a client's call") {
    say(port::Login{.method = port::LoginMethod::peer, .user = {}, .proof = {}, .peer = PeerId(2)});
    REQUIRE(caller->is_in);
    say(port::PeerEnvelopes{});
    CHECK(caller->refused == errc::ok);
    say(call);
  }
  CHECK(caller->refused == errc::frame_invalid);
  CHECK(caller->has_ended);
}

TEST_CASE("peers: messages sent together arrive together, with the sender's id") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto two = scene.open(2);
  one->links->connect(PeerScene::servers({1, 2}), {});
  two->links->connect(PeerScene::servers({1, 2}), {});
  CHECK_FALSE(one->reaches(PeerId(2)));
  one->say(PeerId(2), 1);  // lost
  scene.run_for(100ms);
  REQUIRE(one->reaches(PeerId(2)));
  REQUIRE(two->reaches(PeerId(1)));
  CHECK_FALSE(one->reaches(PeerId(1)));
  CHECK_FALSE(one->reaches(PeerId(3)));

  std::vector<port::PeerEnvelope> words;
  words.push_back(entry(4, "body"));
  words.push_back({catalog_shard, port::SnapshotRequest{5, 6}});
  one->links->send(PeerId(2), std::move(words));
  scene.run_for(1ms);
  const auto heard = two->heard->frames();
  REQUIRE(heard.size() == 1);
  CHECK(heard[0].from == PeerId(1));
  REQUIRE(heard[0].words.size() == 2);
  const auto& message = std::get<port::PeerMessage>(heard[0].words[0].what);
  CHECK(message.peer == PeerId(1));
  CHECK(as_text(std::get<port::AppendEntries>(message.body).records.at(0).body.bytes()) == "body");
  CHECK(std::get<port::SnapshotRequest>(heard[0].words[1].what).chunk == 6);
  CHECK(scene.warnings().empty());
}

TEST_CASE("peers: one that falls silent is taken for gone after 2 s, and met again soon") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto two = scene.open(2);
  one->links->connect(PeerScene::servers({1, 2}), {});
  two->links->connect(PeerScene::servers({1, 2}), {});
  scene.run_for(60s);
  CHECK(one->reaches(PeerId(2)));
  CHECK(scene.wire->dials() == 2);
  scene.wire->silent.insert(PeerScene::address(2));
  scene.run_for(1400ms);
  CHECK(one->reaches(PeerId(2)));
  scene.run_for(1200ms);
  CHECK_FALSE(one->reaches(PeerId(2)));
  scene.run_for(60s);
  scene.wire->silent.clear();
  scene.run_for(5s);
  CHECK(one->reaches(PeerId(2)));
  const auto lines = scene.warnings();
  CHECK(std::count_if(lines.begin(), lines.end(),
                      [](const auto& line) { return line.starts_with("peer"); }) == 1);
  CHECK(lines.at(0) == "peer 2 at inproc://peer2: no connection: timeout: the peer is not responding");
}

TEST_CASE("peers: one that is not there is tried soon, then once a second or so") {
  PeerScene scene;
  const auto one = scene.open(1);
  one->links->connect(PeerScene::servers({1, 2}), {});
  scene.run_for(100ms);
  CHECK(scene.wire->dials() >= 3);
  scene.run_for(60s);
  CHECK(scene.wire->dials() >= 60);
  CHECK(scene.wire->dials() <= 130);
  const auto two = scene.open(2);
  two->links->connect(PeerScene::servers({1, 2}), {});
  scene.run_for(3s);
  CHECK(one->reaches(PeerId(2)));

  // A connection that breaks is made again before anybody misses a heartbeat.
  scene.wire->cut();
  scene.run_for(25ms);
  CHECK(one->reaches(PeerId(2)));
  CHECK(two->reaches(PeerId(1)));

  // A removed peer is no longer dialled, and its messages are ignored.
  one->links->connect(PeerScene::servers({1}), {});
  scene.run_for(1s);
  CHECK_FALSE(one->reaches(PeerId(2)));
  two->say(PeerId(1), 1);
  scene.run_for(1s);
  CHECK(one->heard->frames().empty());
  CHECK_FALSE(two->reaches(PeerId(1)));
}

TEST_CASE("peers: a wrong cluster, a non-member or a wrong identity is rejected and logged") {
  PeerScene scene;
  const auto one = scene.open(1);
  one->links->connect(PeerScene::servers({1, 2}), {});
  scene.run_for(10ms);
  const auto start = scene.warnings().size();
  std::unique_ptr<TestPeer> other;
  std::string line = "client " + PeerScene::address(1) + ": peer_rejected: ";
  SECTION("another cluster") {
    other = scene.open(2, {{std::byte{8}}});
    line += "this server belongs to another cluster";
  }
  SECTION("no member") {
    other = scene.open(3);
    line += "peer 3 is not a member of this cluster";
  }
  other->links->connect(PeerScene::servers({1, 2, 3}), {});
  scene.run_for(15ms);
  const auto lines = scene.warnings();
  CHECK(std::count(lines.begin() + static_cast<std::ptrdiff_t>(start), lines.end(), line) >= 1);
  other->say(PeerId(1), 1);
  scene.run_for(1s);
  CHECK_FALSE(other->reaches(PeerId(1)));
  CHECK(one->heard->frames().empty());
}

TEST_CASE("peers: one that has left finds out, though nobody tells it") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto two = scene.open(2);
  const auto left = scene.open(3);
  for (const auto* peer : {&one, &two, &left})
    (*peer)->links->connect({PeerScene::servers({1, 2, 3}), LogIndex(40)}, {});
  const auto is_outsider = [&] { return left->authenticator->known().is_outsider(); };
  const bool speaks = GENERATE(true, false);  // one that only follows has nothing to say
  const auto say_something = [&] {
    for (const std::uint64_t to : {1, 2}) {
      if (speaks) left->say(PeerId(to), 1);
    }
    scene.run_for(3s);
  };
  say_something();
  CHECK_FALSE(is_outsider());
  one->links->connect({PeerScene::servers({1, 2}), LogIndex(50)}, {});
  say_something();
  CHECK_FALSE(is_outsider());  // the other one has yet to hear of it
  CHECK(left->authenticator->known().was_member());
  two->links->connect({PeerScene::servers({1, 2}), LogIndex(50)}, {});
  say_something();
  CHECK(is_outsider());
  CHECK_FALSE(one->authenticator->known().is_outsider());
}

TEST_CASE("peers: a removed peer causes warnings only if it keeps running") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto two = scene.open(2);
  one->links->connect({PeerScene::servers({1, 2}), LogIndex(40)}, {});
  two->links->connect({PeerScene::servers({1, 2}), LogIndex(40)}, {});
  const auto rejections = [&](LogLevel level) {
    const auto lines = scene.simulation.observer()->lines(level);
    return std::ranges::count_if(lines,
                                 [](const std::string& line) { return line.contains("peer_rejected"); });
  };
  scene.run_for(3s);
  one->links->connect({PeerScene::servers({1}), LogIndex(50)}, {});
  scene.run_for(55s);
  CHECK(rejections(LogLevel::info) == 2);  // one on each side
  CHECK(rejections(LogLevel::warning) == 0);
  scene.run_for(20s);
  CHECK(rejections(LogLevel::warning) > 0);
}

TEST_CASE("peers: a rejected peer warns once, after its first attempts") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto two = scene.open(2);
  two->links->connect(PeerScene::servers({1, 2}), {});
  const std::string line = "peer 1 at inproc://peer1: no connection: peer_rejected";
  scene.run_for(500ms);
  CHECK(!std::ranges::contains(scene.warnings(), line));
  scene.run_for(5s);
  CHECK(std::ranges::count(scene.warnings(), line) == 1);
}

TEST_CASE("peers: two that have left find out, though they let each other in") {
  using LoginResult = remote::KnownPeers::LoginResult;
  remote::KnownPeers known;
  known.set_committed(PeerScene::servers({1, 2, 3}));
  known.set_reported(PeerId(1), PeerScene::servers({1, 2, 3, 4, 5}));
  known.set_login_result(PeerId(2), LoginResult::accepted);
  known.set_login_result(PeerId(3), LoginResult::rejected);
  known.set_login_result(PeerId(4), LoginResult::rejected);
  CHECK_FALSE(known.is_outsider());
  known.set_login_result(PeerId(5), LoginResult::rejected);
  CHECK(known.is_outsider());
  known.set_reported(PeerId(2),
                     PeerScene::servers({1, 2, 6, 7}));  // so the others may be those who have left
  CHECK_FALSE(known.is_outsider());
}

TEST_CASE("peers: a removed peer is not admitted based on a stale peer's member list (S51)") {
  PeerScene scene;
  const auto one = scene.open(1);
  const auto away = scene.open(2);
  const auto removed = scene.open(3);
  one->links->connect({PeerScene::servers({1, 2}), LogIndex(50)}, {});
  for (const auto* peer : {away.get(), removed.get()})
    peer->links->connect({PeerScene::servers({1, 2, 3}), LogIndex(40)}, {});
  scene.run_for(5s);
  CHECK(one->reaches(away->id));
  CHECK(removed->reaches(away->id));
  CHECK_FALSE(removed->reaches(one->id));
  CHECK_FALSE(one->reaches(removed->id));
}

TEST_CASE("peers: one that was away learns who joined, and hears them") {
  PeerScene scene;
  std::vector<std::unique_ptr<TestPeer>> peers;
  for (const std::uint64_t id : {1, 2, 3, 4}) peers.push_back(scene.open(id));
  for (const std::size_t i : {0, 1, 3}) peers[i]->links->connect(PeerScene::servers({1, 2, 3, 4}), {});
  scene.run_for(5s);
  TestPeer& away = *peers[2];
  TestPeer& joined = *peers[3];
  CHECK_FALSE(joined.reaches(away.id));
  away.links->connect(PeerScene::servers({1, 2, 3}), {});
  scene.run_for(2s);
  REQUIRE(joined.reaches(away.id));
  REQUIRE(away.reaches(joined.id));
  joined.say(away.id, 1);
  away.say(joined.id, 2);
  scene.run_for(1ms);
  CHECK(away.heard->numbers(joined.id) == std::vector<std::uint64_t>{1});
  CHECK(joined.heard->numbers(away.id) == std::vector<std::uint64_t>{2});
}

}  // namespace peerq::test
