// A bridge to a function, the ways in which a bridge ends, and how other processes see it.

#include <atomic>
#include <catch2/generators/catch_generators.hpp>
#include <csignal>
#include <future>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <stop_token>
#include <utility>

#include "adapters/security/body_digest.hpp"
#include "api/monitoring/bridge_reports.hpp"
#include "bridge/attempts.hpp"
#include "bridge/pump.hpp"
#include "integration/bridge/ends.hpp"
#include "integration/support/child_process.hpp"
#include "integration/support/queues.hpp"
#include "peerq/node_access.hpp"
#include "support/library_threads.hpp"

namespace peerq::test::bridges {
namespace {

using Verdicts = std::vector<BridgeVerdict>;

Verdicts hang_until_stopped(std::span<const BridgeMessage>, const std::stop_token& stop) {
  await_stop(stop);
  return {BridgeVerdict::retry("interrupted")};
}

TEST_CASE("S104 a bridge offers its function each message, with a stable id, until it is stored or refused") {
  const Device source({.type = QueueType::fifo, .max_receives = 1});
  fill(source.outbox, 4);
  const BridgeVerdict stored = BridgeVerdict::stored();
  const BridgeVerdict refused = BridgeVerdict::refused("not JSON");
  // The third call throws, and the fifth and sixth get messages without a lease. A batch that fails whole is
  // halved, and after a single message it includes the others again.
  const std::vector<Verdicts> script{{stored, BridgeVerdict::retry(), refused, stored},
                                     Verdicts(4, stored),
                                     {},
                                     {},
                                     {},
                                     {stored, refused},
                                     {stored}};
  std::vector<std::string> calls;
  std::set<std::string> ids;
  const auto send = [&](const std::vector<BridgeMessage>& batch) {
    calls.emplace_back();
    for (const BridgeMessage& message : batch) {
      calls.back() += message.body;
      ids.insert(message.id);
    }
    if (calls.size() == 3) throw std::runtime_error("no route");
    return script.at(calls.size() - 1);
  };
  const BridgeStatus status = await_state(Bridge(source.outbox, {.send = send}), BridgeState::idle);
  CHECK(calls == std::vector<std::string>{"0123", "123", "1", "123", "1", "123", "3"});
  CHECK(ids.size() == 4);
  CHECK(status.forwarded == 3);
  CHECK(status.possible_repeats == 2);
  const MessageSummary parked = source.outbox.list().value().messages.at(0);
  CHECK(parked.body == "2");
  CHECK(parked.failure.last_error == "not JSON");
}

TEST_CASE("S105 a bridge rejects a refused message whatever the bytes of the reason") {
  const Device source;
  fill(source.outbox, 2);
  const auto refuse = [](std::span<const BridgeMessage>) {
    return Verdicts{BridgeVerdict::refused(""), BridgeVerdict::refused(std::string(100'000, '\xff'))};
  };
  CHECK(await_state(Bridge(source.outbox, {.send = refuse}), BridgeState::idle).rejected == 2);
  CHECK(source.outbox.statistics().value().parked == 2);
  CHECK(source.log->count(LogLevel::warning, "\xff") == 0);
}

TEST_CASE("S104 the id that a bridge gives a message is the same in every version") {
  const auto digest = security::make_body_digest();
  const MessageSummary message{.id = {QueueId(1), Sequence(2)},
                               .body = "body",
                               .attributes = {{"k", "v"}},
                               .group_id = "g",
                               .sent_at = std::chrono::system_clock::time_point(3ms),
                               .correlation_id = "c"};
  CHECK(detail::bridging::Attempts(*digest).message_of(message).id == "ba7a00cf05e569bac6acb627d1dc8377");
}

TEST_CASE("S105 the pauses of a bridge grow with the age of its failure") {
  using detail::bridging::pause_after;
  const Milliseconds longest = BridgeOptions().max_backoff;
  CHECK(pause_after(1, 0s, longest) == 50ms);
  CHECK(pause_after(10, 20s, longest) == 5s);
  CHECK(pause_after(20, 1min, longest) == 12s);
  CHECK(pause_after(30, 10min, longest) == 2min);
  CHECK(pause_after(1'000, 24h, longest) == 2min);
  CHECK(pause_after(1'000, 24h, 1s) == 1s);
}

TEST_CASE("S106 a bridge whose function hangs is stalled, keeps its leases, and stops by its timeout") {
  const Device source;
  fill(source.outbox, 3);
  std::optional<Bridge> bridge;
  std::promise<void> finish;
  const auto hang = [finished = finish.get_future().share()](std::span<const BridgeMessage> batch) {
    finished.wait();
    return store_all(batch);
  };
  bridge.emplace(source.outbox, BridgeOptions{.send = hang, .timeout = 500ms});
  await_problem(*bridge, BridgeState::stalled, "has not been confirmed");
  const auto lease_left = [&] { return source.outbox.list().value().messages.at(2).lease_left; };
  Milliseconds left = lease_left();
  await_that(*bridge, [&] {
    const Milliseconds before = std::exchange(left, lease_left());
    return left > before;
  });
  CHECK(bridge->stop(100ms).error() == errc::timeout);
  CHECK(bridge->status().state == BridgeState::stopped);
  finish.set_value();
  await_that(*bridge, [&] { return source.outbox.statistics().value().deleted == 3; });
}

TEST_CASE("S106 a bridge is not healthy while its source is paused or its function times out") {
  const Device source;
  source.outbox.pause().value();
  fill(source.outbox, 1);
  const Bridge bridge(source.outbox, {.send = hang_until_stopped, .timeout = 200ms});
  CHECK(await_problem(bridge, BridgeState::stalled, "the source is paused").oldest_age >= 100ms);
  source.outbox.resume().value();
  await_problem(bridge, BridgeState::offline, "interrupted");
}

TEST_CASE("S106 a bridge stops while its target is silent, and releases its messages") {
  Ends ends;
  BridgeOptions options = ends.to();
  options.timeout = options.client.connect_timeout = 1h;
  Bridge sending(ends.outbox, options);
  await_state(sending, BridgeState::idle);
  ends.link.become(Network::black_hole);
  fill(ends.outbox, 3);
  await_that(sending, [&] { return ends.outbox.statistics().value().in_flight == 3; });
  Bridge connecting(ends.outbox, options);
  CHECK(sending.stop(6s));
  CHECK(connecting.stop(6s));
  CHECK(ends.outbox.peek(3).value().at(2).receive_count == 0);
}

TEST_CASE("S106 a bridge ends with the node of its source, and leaves no thread") {
  const bool closes = GENERATE(true, false);
  Ends ends;
  const Queue other = ends.device.create_queue("other").value();
  fill(other, 1);
  const Bridge idle(ends.outbox, ends.to());
  const Bridge busy(other, {.send = hang_until_stopped});
  await_state(idle, BridgeState::idle);
  await_that(busy, [&] { return other.statistics().value().in_flight == 1; });
  {
    Node ending = std::move(ends.device);
    if (closes) CHECK(ending.close(wait_limit));
  }
  await_state(idle, BridgeState::stopped);
  await_state(busy, BridgeState::stopped);
  await_that(idle, [&] {
    const auto threads = library_threads();
    return threads.count("peerq-bridge") + threads.count("peerq-watcher") + ends.server.connections() == 0;
  });
  CHECK(Bridge(ends.outbox, ends.to()).status().last_error == errc::closed);
}

TEST_CASE("a bridge's function has its creator's signal mask, and may stop the bridge") {
  const Device source;
  std::atomic<Bridge*> self = nullptr;
  std::atomic<bool> has_mask = false;
  const auto send = [&](std::span<const BridgeMessage> batch) {
    sigset_t mask;
    ::pthread_sigmask(SIG_SETMASK, nullptr, &mask);
    has_mask = ::sigismember(&mask, SIGTERM) == 0;
    self.load()->stop(1h).value();
    return store_all(batch);
  };
  Bridge bridge(source.outbox, {.send = send});
  self = &bridge;
  fill(source.outbox, 2);
  CHECK(await_state(bridge, BridgeState::stopped).forwarded == 2);
  CHECK(has_mask);
}

TEST_CASE("a forked process can destroy its parent's bridge, which goes on") {
  const Device source;
  std::optional<Bridge> bridge(std::in_place, source.outbox, BridgeOptions{.send = store_all});
  await_state(*bridge, BridgeState::idle);
  CHECK(holds_in_a_fork([&] {
    const bool knows = bridge->status().last_error == errc::forked && bridge->stop().error() == errc::forked;
    bridge.reset();
    return knows;
  }));
  fill(source.outbox, 2);
  CHECK(await_state(*bridge, BridgeState::idle).forwarded == 2);
}

TEST_CASE("S106 the host of a directory lists the bridge of a client, for users who may monitor its source") {
  const TemporaryDirectory directory;
  Node host = Node::open({.data_dir = directory.path(), .shared = true}).value();
  Client beside = Client::open({.data_dir = directory.path()}).value();
  const Queue outbox = beside.create_queue("outbox").value();
  fill(outbox, 2);
  Bridge bridge(outbox, {.send = store_all, .name = "uplink"});
  await_that(bridge, [&] {
    const auto listed = list_bridges(host).value();
    return listed.size() == 1 && listed[0].state == BridgeState::idle && listed[0].forwarded == 2;
  });
  CHECK(list_bridges(beside).value().at(0).name == "uplink");
  CHECK(list_bridges(beside).value().at(0).last_success_at == bridge.status().last_success_at);

  host.add_user("ann").value();
  const NodeAccess access(host);
  const UserIdentity ann = access.find_access_key(host.add_access_key("ann").value().id).value().user;
  CHECK(list_bridges(access, ann).empty());
  host.grant("ann", "outbox", Right::monitor).value();
  CHECK(list_bridges(access, ann).size() == 1);
  Bridge forbidden(access.as(ann).open_queue("outbox").value(), {.send = store_all});
  await_problem(forbidden, BridgeState::blocked, "permission_denied: at the source");
  CHECK(bridge.stop(wait_limit));
  CHECK(list_bridges(host).value().empty());
}

TEST_CASE("S106 a bridge that no longer reports turns silent, and makes room for others") {
  detail::BridgeReports reports;
  const SteadyTime start;
  const auto named = [](std::size_t number) {
    return BridgeStatus{.name = std::to_string(number), .source = "outbox", .state = BridgeState::idle};
  };
  for (std::size_t i = 0; i < limits::bridges_max; ++i)
    REQUIRE(reports.put(named(i), start, false) == errc::ok);
  CHECK(reports.put(named(limits::bridges_max), start, false) == errc::limit_exceeded);
  CHECK(reports.list(start + 14s).at(0).is_healthy());
  CHECK(reports.list(start + 15s).at(0).state == BridgeState::silent);
  CHECK(reports.put(named(limits::bridges_max), start + 15s, true) == errc::ok);
  CHECK(reports.list(start + 29s).size() == 1);
  CHECK(reports.list(start + 30s).empty());
}

TEST_CASE("S106 a bridge that dies after days without a report is listed as silent for a day") {
  detail::BridgeReports reports;
  const SteadyTime start;
  auto connection = std::make_shared<int>();
  const BridgeStatus idle{.name = "hub", .source = "outbox", .state = BridgeState::idle};
  REQUIRE(reports.put(idle, start, false, connection) == errc::ok);
  connection.reset();
  CHECK(reports.list(start + 48h).at(0).state == BridgeState::silent);
  CHECK(reports.list(start + 71h).size() == 1);
  CHECK(reports.list(start + 72h).empty());
}

}  // namespace
}  // namespace peerq::test::bridges
