// A peer that forwards clients' calls to the leader, in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/node_state.hpp"
#include "call/completion.hpp"
#include "call/request.hpp"
#include "call/retries.hpp"
#include "harness/sim/made_send.hpp"
#include "peerq/testkit/node.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/client/client.hpp"
#include "remote/frame_limits.hpp"
#include "support/net/wire.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Peers 1 and 3 lead, one after the other; they share a node, as if it were their log. Peer 2 passes on.
struct PassingScene {
  PassingScene() {
    const std::vector<port::Server> servers{first.server_at(), third.server_at(), {PeerId(2), "inproc://2"}};
    first.links->connect(servers, {});
    third.links->connect(servers, {});
    auto known = std::make_shared<remote::KnownPeers>();
    known->set_committed(servers);
    const remote::PeerRules rules{.cluster = {{std::byte{7}}}, .self = PeerId(2)};
    client = std::make_shared<remote::Client>(
        node::Environment{.clock = simulation.clock(),
                          .executor = simulation.executor(),
                          .codec = wire::make_codec(),
                          .digest = security::make_body_digest(),
                          .calendar = calendar::make_calendar(),
                          .observer = simulation.observer()},
        remote::ClientConfig{.protocol = wire::make_protocol_codec(),
                             .entropy = simulation.entropy(),
                             .identification = remote::make_peer_identification(
                                 std::make_shared<remote::PeerAuthenticator>(rules, std::move(known))),
                             .forwards = true,
                             .transports = {wire},
                             .addresses = {}});
    REQUIRE(node.add_user("ann"));
    REQUIRE(node.grant("ann", "hers", Right::manage | Right::send | Right::receive));
    ann = detail::Access::state(node)->service()->permissions()->find("ann")->principal();
  }
  ~PassingScene() { client->shut(); }

  /// A request of this principal at peer 2.
  template <class Request>
  std::shared_ptr<Request> of(PrincipalId principal, std::shared_ptr<Request> request) const {
    request->origin.principal = principal;
    request->deadline = simulation.clock()->steady() + 10s;
    return request;
  }
  errc create(PrincipalId principal, const std::string& name) const {
    const auto request = of(principal, node::make_command(engine::CreateQueue{.name = name, .options = {}}));
    client->call(request);
    return request->error.code;
  }
  std::shared_ptr<node::ReceiveRequest> receive(PrincipalId principal, QueueId queue) const {
    auto request = of(principal, std::make_shared<node::ReceiveRequest>());
    request->queue = queue;
    request->shard = data_shard;
    request->wait_until = request->deadline;
    return request;
  }
  errc erase(PrincipalId principal, const node::ReceiveRequest& received, std::uint64_t seal) const {
    const auto request = of(principal, std::make_shared<node::SettleRequest>());
    request->queue = received.queue;
    request->shard = data_shard;
    request->items.push_back({.lease = received.reply.grants.at(0).lease, .reason = {}, .result = {}});
    request->epochs.push_back(received.epoch_of(0));
    request->seals.push_back(seal);
    client->call(request);
    return request->error.code;
  }
  QueueId queue_named(const std::string& name) const {
    const auto request = of({}, node::make_query(node::FindQueue{std::string(name)}));
    client->call(request);
    return request->result.config.id;
  }

  testkit::Simulation simulation;
  std::shared_ptr<Wire> wire = std::make_shared<Wire>(
      make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler())}));
  Node node = testkit::open_node(simulation).value();
  TestPeer first{node, {.id = PeerId(1), .address = "inproc://1", .transports = {wire}}};
  TestPeer third{node, {.id = PeerId(3), .address = "inproc://3", .transports = {wire}}};
  std::shared_ptr<remote::Client> client;
  PrincipalId ann;
};

}  // namespace

TEST_CASE("passed on: the rights of who asked count, and receipts are his") {
  PassingScene scene;
  scene.client->redirect({"inproc://1"});
  CHECK(scene.create(scene.ann, "anything") == errc::permission_denied);
  CHECK(scene.create(scene.ann, "hers") == errc::ok);
  CHECK(scene.create({}, "anything") == errc::ok);

  const Queue hers = scene.node.open_queue("hers").value();
  REQUIRE(hers.send("one"));
  REQUIRE(hers.send("two"));
  const QueueId queue = scene.queue_named("hers");
  const auto received = scene.receive(scene.ann, queue);
  scene.client->call(received);
  REQUIRE(received->error.code == errc::ok);
  REQUIRE(received->reply.grants.size() == 1);
  CHECK(scene.erase(scene.ann, *received, received->seal_of(0) + 1) == errc::invalid_receipt);
  CHECK(scene.erase(scene.ann, *received, received->seal_of(0)) == errc::ok);

  // The application of peer 2 itself shows no seal.
  const auto own = scene.receive({}, queue);
  scene.client->call(own);
  REQUIRE(own->reply.grants.size() == 1);
  CHECK(scene.erase({}, *own, 0) == errc::ok);
}

TEST_CASE("passed on: calls wait for somebody to lead, and follow to the next one") {
  PassingScene scene;
  REQUIRE(scene.node.create_queue("jobs"));
  const Queue jobs = scene.node.open_queue("jobs").value();
  scene.client->redirect({"inproc://1"});
  const QueueId queue = scene.queue_named("jobs");
  scene.client->redirect({});
  const auto received = scene.receive({}, queue);
  received->call_number = 77;
  scene.client->submit(received);
  scene.simulation.run_for(1s);
  scene.client->redirect({"inproc://1"});
  scene.simulation.run_for(1s);
  CHECK(scene.first.server->connections() == 2);  // of peer 3, and this one
  scene.client->redirect({"nowhere://x", "inproc://3"});
  scene.simulation.run_for(1s);
  CHECK(scene.first.server->connections() == 1);
  CHECK_FALSE(received->finished());
  REQUIRE(jobs.send("late"));
  scene.simulation.run_for(1s);
  REQUIRE(received->finished());
  CHECK(received->reply.grants.size() == 1);
  CHECK(received->call_number == 77);
}

TEST_CASE("forwarding: a peer that learns that its server is the leader repeats no call") {
  PassingScene scene;
  const Queue jobs = scene.node.create_queue("jobs").value();
  scene.client->redirect({"inproc://1", "inproc://3"});
  const auto received = scene.receive({}, scene.queue_named("jobs"));
  scene.client->submit(received);
  scene.simulation.run_for(100ms);
  const std::size_t dials = scene.wire->dials();
  scene.client->redirect({"inproc://1"});
  CHECK(scene.wire->dials() == dials);
  REQUIRE(jobs.send("late"));
  scene.simulation.run_for(100ms);
  REQUIRE(received->finished());
  CHECK(received->reply.grants.size() == 1);
}

TEST_CASE("passed on: a forwarder that becomes leader gets its pending requests back") {
  PassingScene scene;
  REQUIRE(scene.node.create_queue("jobs"));
  scene.client->redirect({"inproc://1"});
  const auto received = scene.receive({}, scene.queue_named("jobs"));
  scene.client->submit(received);
  scene.simulation.run_for(1s);
  const auto back = scene.client->withdraw();
  CHECK(back == std::vector<std::shared_ptr<node::Request>>{received});
  scene.simulation.run_for(1s);
  CHECK_FALSE(received->finished());
  CHECK(scene.first.server->connections() == 1);
  const auto error = scene.create({}, "later");
  CHECK(error == errc::no_quorum);
}

TEST_CASE("passed on: a forwarder that becomes leader accepts a retry of an applied command (S57)") {
  PassingScene scene;
  REQUIRE(scene.node.create_queue("jobs"));
  scene.client->redirect({"inproc://1"});
  REQUIRE(scene.create({}, "connected") == errc::ok);
  const auto deletion = scene.of({}, node::make_command(engine::DeleteQueue{.name = "jobs", .queue = {}}));
  const auto addition = scene.of({}, node::make_command(engine::PutUser{.name = "bob", .create = true}));
  scene.wire->silent.insert("inproc://1");
  scene.client->submit(deletion);
  scene.client->submit(addition);
  scene.simulation.run_for(500ms);
  REQUIRE(scene.node.delete_queue("jobs").error() == errc::queue_not_found);

  const auto back = scene.client->withdraw();
  REQUIRE(back.size() == 2);
  for (const auto& request : back) detail::Access::state(scene.node)->service()->call(request);
  CHECK(deletion->error.code == errc::ok);
  CHECK(addition->error.code == errc::outcome_unknown);
}

TEST_CASE("passed on: a second try that is not looked at says nothing of the first (S57)") {
  PassingScene scene;
  const Queue hers = scene.node.create_queue("hers").value();
  const auto session = scene.of(scene.ann, std::make_shared<node::SessionRequest>());
  session->session = SessionId(7);
  session->shard = data_shard;
  scene.client->redirect({"inproc://1"});
  scene.client->call(session);
  const auto send = scene.of(scene.ann, made_send(hers, "x"));
  send->origin = {.session = session->session, .sequence = 1, .principal = scene.ann};
  scene.wire->silent.insert("inproc://1");
  scene.client->submit(send);
  scene.simulation.run_for(500ms);
  REQUIRE(hers.statistics().value().ready == 1);

  std::string reason;
  SECTION("the right is gone") {
    reason = "permission_denied";
    REQUIRE(scene.node.revoke("ann", "hers", Right::send));
    scene.client->redirect({"inproc://3"});
  }
  SECTION("it is cancelled while it waits for an entry") {
    reason = "cancelled";
    scene.simulation.disk().set_log_sync({1s, 1s});
    scene.simulation.scheduler().after(100ms, [&] { scene.client->redirect({"inproc://3"}); });
    scene.simulation.scheduler().after(500ms, [&] { scene.client->cancel({send}); });
    REQUIRE(hers.send("in its way"));
  }
  scene.simulation.run_for(5s);
  CHECK(send->error.code == errc::outcome_unknown);
  INFO(send->error.detail);
  CHECK(send->error.detail.contains(reason));
}

TEST_CASE("a repeated send that meets a full disk may still be stored by its first attempt") {
  const Error error = node::result_of_both_attempts(node::SendRequest(), errc::storage_full);
  CHECK(error == errc::outcome_unknown);
  CHECK(error.detail == "the first attempt may have taken effect; its retry failed with storage_full");
}

TEST_CASE("a repeated reject that meets a full disk may still be applied by its first attempt") {
  node::SettleRequest reject;
  reject.verb = engine::Verb::reject;
  reject.origin.session = SessionId(7);
  CHECK(node::result_of_both_attempts(reject, errc::storage_full) == errc::outcome_unknown);
}

TEST_CASE("passed on: a second try at a shard that has stopped is unknown, unless it is about a session") {
  for (const errc code : {errc::corrupt, errc::version_mismatch}) {
    CHECK(node::result_of_both_attempts(node::SendRequest(), code).code == errc::outcome_unknown);
    CHECK(node::result_of_both_attempts(node::SessionRequest(), code).code == code);
  }
}

TEST_CASE("passed on: a receive cancelled during delivery gets its messages on retry (S21)") {
  PassingScene scene;
  const Queue jobs = scene.node.create_queue("jobs").value();
  REQUIRE(jobs.send("x"));
  scene.client->redirect({"inproc://1"});
  const QueueId queue = scene.queue_named("jobs");
  const auto ask = [&] {
    auto request = scene.receive({}, queue);
    request->attempt_id = "a";
    request->wait_until = {};
    return request;
  };
  scene.simulation.disk().set_log_sync({100ms, 100ms});
  const auto first = ask();
  scene.client->submit(first);
  scene.simulation.run_for(50ms);
  scene.client->cancel({.target = first, .may_ask_again = true});
  scene.simulation.run_for(500ms);
  CHECK(jobs.receive().value().empty());
  const auto again = ask();
  scene.client->call(again);
  CHECK(again->reply.grants.size() == 1);
}

TEST_CASE(
    "passed on: a cancellation with the call number of another client leaves this client's call alone") {
  PassingScene scene;
  const Queue jobs = scene.node.create_queue("jobs").value();
  scene.client->redirect({"inproc://1"});
  const auto waiting = scene.receive({}, scene.queue_named("jobs"));
  scene.client->submit(waiting);
  scene.simulation.run_for(100ms);
  const auto other = scene.receive({}, waiting->queue);
  other->sent_number = waiting->sent_number;
  scene.client->cancel({other});
  scene.simulation.run_for(100ms);
  CHECK(other->cancelled);
  REQUIRE(jobs.send("x"));
  scene.simulation.run_for(100ms);
  CHECK(waiting->error == errc::ok);
  CHECK(waiting->reply.grants.size() == 1);
}

TEST_CASE("passed on: a send that may have happened is not refused as if it had not (S57)") {
  PassingScene scene;
  const Queue queue = scene.node.create_queue("jobs").value();
  scene.client->abandon();
  for (const bool came_back : {false, true}) {
    const auto send = scene.of({}, made_send(queue, "x"));
    send->may_have_happened = came_back;
    scene.client->call(send);
    CHECK(send->error.code == (came_back ? errc::outcome_unknown : errc::closed));
  }
}

TEST_CASE("passed on: the forwarder is notified when a send waits for capacity (S15)") {
  struct Noted final : node::WaitObserver {
    void waits(std::uint64_t call_number, bool is_forwarded) override {
      CHECK(is_forwarded);
      numbers.push_back(call_number);
    }
    std::vector<std::uint64_t> numbers;
  };
  PassingScene scene;
  const Queue queue =
      scene.node.create_queue("jobs", {.max_messages = 1, .overflow = Overflow::block}).value();
  scene.client->redirect({"inproc://1"});
  const auto observer = std::make_shared<Noted>();
  for (const std::uint64_t number : {7, 8}) {
    const auto send = scene.of({}, made_send(queue, "x"));
    send->call_number = number;
    send->wait_observer = observer;
    scene.client->submit(send);
  }
  scene.simulation.run_for(9s);
  CHECK(observer->numbers == std::vector<std::uint64_t>{8});
}

TEST_CASE("passed on: the largest call that a client may make is taken by the next peer too") {
  PassingScene scene;
  const Queue queue =
      scene.node.create_queue("jobs", {.max_message_size = limits::max_message_size_max}).value();
  scene.client->redirect({"inproc://1"});
  const detail::QueueHandle& handle = *detail::Access::handle(queue);
  const auto send = scene.of({}, std::make_shared<node::SendRequest>());
  detail::reserve(*send, 2);
  detail::address(*send, handle);
  const std::string half(remote::call_bytes_max / 2 - 1024, 'x');
  for (int i = 0; i < 2; ++i) detail::add_message(handle, half, {}, *send);
  scene.client->call(send);
  CHECK(send->error.code == errc::ok);
  CHECK(queue.statistics().value().ready == 2);
}

TEST_CASE("a thread is inside a completion handler only while it runs one") {
  testkit::Simulation simulation;
  bool is_inside = false;
  const auto request = std::make_shared<node::Notification>();
  request->inline_done = true;
  request->on_done = [&](const node::Request&) { is_inside = node::completes_here(*simulation.executor()); };
  node::Done done{request};
  node::complete(*simulation.executor(), done);
  CHECK(is_inside);
  CHECK_FALSE(node::completes_here(*simulation.executor()));
}

}  // namespace peerq::test
