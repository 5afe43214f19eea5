// What a bridge and a receiver put on a link that is slow or metered.

#include <atomic>
#include <catch2/generators/catch_generators.hpp>

#include "integration/bridge/ends.hpp"
#include "peerq/node_access.hpp"
#include "peerq/topic.hpp"

namespace peerq::test::bridges {
namespace {

/// The queue `readings`, as a device sees it through the link.
struct RemoteSource : Ends {
  explicit RemoteSource(const QueueOptions& options = {}) : Ends(fifo, options) {}

  Client client = Client::connect({link.address()}).value();
  Queue remote = client.open_queue("readings").value();
};

TEST_CASE("S123 a bridge halves a batch that fails whole, and seldom tries a larger one") {
  const Device source;
  fill(source.outbox, 200, 1, 1'000);
  std::size_t failures = 0;
  const auto takes_ten = [&](BridgeFunction::Batch batch) {
    if (batch.size() <= 10) return store_all(batch);
    ++failures;
    return BridgeFunction::Verdicts();
  };
  CHECK(await_state(Bridge(source.outbox, {.send = takes_ten}), BridgeState::idle).forwarded == 200);
  CHECK(failures <= 10);
}

TEST_CASE("S123 the messages behind one that a function always turns down still leave") {
  const Device source(QueueOptions{});
  source.outbox.send("unwanted").value();
  std::atomic<int> calls = 0;
  const auto send = [&](BridgeFunction::Batch batch) {
    ++calls;
    auto verdicts = store_all(batch);
    if (batch.front().body == "unwanted") verdicts.front() = BridgeVerdict::retry();
    return verdicts;
  };
  const Bridge bridge(source.outbox, {.send = send, .max_backoff = 20ms});
  await_that(bridge, [&] { return calls > 5; });
  for (int i = 0; i < 20; ++i) source.outbox.send("wanted").value();
  await_status(bridge, [](const BridgeStatus& status) { return status.forwarded == 20; });
}

TEST_CASE("S123 messages that a function always turns down hold up no other group, whatever the sizes") {
  const bool is_remote = GENERATE(false, true);
  using Unwanted = std::pair<int, std::size_t>;
  const Unwanted unwanted = GENERATE(Unwanted(1, 50'000), Unwanted(3, 10'000), Unwanted(20, 10));
  CAPTURE(is_remote, unwanted.first);
  RemoteSource ends(fifo);
  fill(ends.readings, unwanted.first, unwanted.first, unwanted.second);
  std::atomic<int> calls = 0;
  const auto send = [&](BridgeFunction::Batch batch) {
    ++calls;
    auto verdicts = store_all(batch);
    for (std::size_t i = 0; i < batch.size(); ++i) {
      if (batch[i].group_id != "wanted") verdicts[i] = BridgeVerdict::retry();
    }
    return verdicts;
  };
  const Bridge bridge(is_remote ? ends.remote : ends.readings, {.send = send, .max_backoff = 20ms});
  await_that(bridge, [&] { return calls > 10; });
  ends.readings.send(std::string(200'000, '.'), {.group_id = "wanted"}).value();
  const int before = calls;
  await_that(bridge, [&] { return calls > before + 20; });
  const QueueStatistics source = ends.readings.statistics().value();
  CHECK(source.deleted == 1);
  if (is_remote && unwanted.first == 1) CHECK(source.received == 2);
}

TEST_CASE("S123 a function that stays down gets few bytes for each try, and then all messages in order") {
  const bool is_remote = GENERATE(false, true);
  RemoteSource ends;
  const Groups sent = fill(ends.readings, 100, 1, 1'000);
  int calls = 0;
  std::size_t turned_down = 0;
  Groups arrived;
  const auto send = [&](BridgeFunction::Batch batch) {
    if (++calls <= 100) {
      turned_down += batch.size();
      return BridgeFunction::Verdicts();
    }
    for (const BridgeMessage& message : batch) arrived[message.group_id].push_back(message.body);
    return store_all(batch);
  };
  await_state(Bridge(is_remote ? ends.remote : ends.readings, {.send = send, .max_backoff = 1ms}),
              BridgeState::idle);
  CHECK(turned_down <= 800);
  CHECK(arrived == sent);
}

TEST_CASE("S123 a bridge downloads a message once although its lease ends on the way") {
  RemoteSource ends({.visibility_timeout = 1s, .max_lease_time = 1s});
  ends.device.create_queue("inbox").value();
  const Server own = Server::start(ends.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  const Bridge bridge(ends.remote, {.addresses = own.addresses(), .queue = "inbox"});
  fill(ends.readings, 1);
  await_state(bridge, BridgeState::idle);
  const std::uint64_t before = ends.readings.statistics().value().received;
  ends.link.limit_rate(20'000);
  fill(ends.readings, 1, 1, 60'000);
  CHECK(await_state(bridge, BridgeState::idle).forwarded == 2);
  CHECK(ends.readings.statistics().value().received == before + 1);
}

TEST_CASE("S123 a client asks for less after a receive that its link could not carry in time") {
  RemoteSource ends({.visibility_timeout = 2s, .max_receives = 3});
  fill(ends.readings, 30, 1, 20'000);
  ends.link.limit_rate(100'000);
  std::vector<Delivery> arrived;
  for (int call = 0; call < 10 && arrived.empty(); ++call)
    arrived = ends.remote.receive({.max_messages = 100, .timeout = 2s}).value_or(arrived);
  REQUIRE_FALSE(arrived.empty());
  CHECK(arrived.size() <= 5);
  CHECK(ends.readings.statistics().value().parked == 0);
}

TEST_CASE("S105 a bridge uploads a large message once while its target is full") {
  const std::string target = GENERATE("readings", "topic");
  Ends ends(fifo, {.type = QueueType::fifo, .max_bytes = 300'000});
  ends.hub.declare_topic("topic", {.type = QueueType::fifo}).value().subscribe("readings").value();
  fill(ends.readings, 1, 1, 150'000);
  const Groups sent = fill(ends.outbox, 1, 1, 200'000);
  const Bridge bridge(ends.outbox, ends.to(target));
  await_that(bridge, [&] { return ends.outbox.statistics().value().received > 5; });
  ends.readings.receive_and_delete().value();
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);
  CHECK(ends.link.bytes_to_server() < 300'000);
}

TEST_CASE("S105 a bridge downloads a large message once while its destination fails") {
  const std::string ending = GENERATE("stored", "purged", "stopped");
  RemoteSource ends;
  fill(ends.readings, 1, 1, 200'000);
  std::atomic<int> calls = 0;
  std::atomic<bool> is_up = false;
  const auto send = [&](BridgeFunction::Batch batch) {
    ++calls;
    return is_up ? store_all(batch) : BridgeFunction::Verdicts();
  };
  Bridge bridge(ends.remote, {.send = send, .max_backoff = 20ms});
  await_that(bridge, [&] { return calls > 5; });
  if (ending == "stored") {
    is_up = true;
    CHECK(await_state(bridge, BridgeState::idle).forwarded == 1);
  } else if (ending == "purged") {
    ends.readings.purge().value();
    CHECK(await_state(bridge, BridgeState::idle).forwarded == 0);
  } else {
    CHECK(bridge.stop(wait_limit));
    CHECK(ends.readings.peek().value().at(0).receive_count == 0);
  }
  CHECK(ends.readings.statistics().value().received == 1);
}

TEST_CASE("S104 idle bridges make no calls, stay listed, and check their target before they send") {
  RemoteSource ends;
  const Queue target = ends.hub.create_queue("target", fifo).value();
  const Bridge up(ends.outbox, ends.to("target"));
  const Bridge down(ends.remote, {.send = store_all});
  const auto await_listed = [&](BridgeState state) {
    await_that(up, [&] {
      const auto listed = list_bridges(ends.hub).value();
      return listed.size() == 1 && listed[0].state == state;
    });
  };
  await_state(up, BridgeState::idle);
  await_listed(BridgeState::idle);
  const auto calls = [&] { return ends.hub.metrics().value().usage.requests; };
  const std::uint64_t before = calls();
  std::this_thread::sleep_for(16s);  // A report without a connection lasts for 15 s.
  CHECK(calls() <= before + 1);
  CHECK(list_bridges(ends.hub).value().at(0).state == BridgeState::idle);

  ends.hub.update_queue("target", QueueOptions{.type = QueueType::fifo, .deduplication_window = 0ms}).value();
  fill(ends.outbox, 1);
  await_problem(up, BridgeState::refused, "deduplication_window");
  CHECK(target.statistics().value().sent == 0);

  ends.link.become(Network::refusing);
  await_listed(BridgeState::silent);
  ends.link.become(Network::healthy);
  await_listed(BridgeState::idle);
}

TEST_CASE("S106 a server lists an idle remote bridge as stalled while its source withholds messages") {
  RemoteSource ends;
  const Bridge bridge(ends.remote, {.send = store_all});
  // `Bridge::status` would make the bridge notice the messages by itself.
  const auto await_listed = [&](BridgeState state) {
    eventually([&] {
      const auto listed = list_bridges(ends.hub).value();
      return listed.size() == 1 && listed[0].state == state;
    });
    BridgeStatus status = list_bridges(ends.client).value().at(0);
    REQUIRE(status.state == state);
    return status;
  };
  await_listed(BridgeState::idle);
  ends.readings.pause().value();
  fill(ends.readings, 3);
  ends.hub.metrics().value();
  CHECK(list_bridges(NodeAccess(ends.hub), {}).at(0).backlog == 3U);
  const BridgeStatus stalled = await_listed(BridgeState::stalled);
  CHECK(stalled.backlog == 3U);
  CHECK(stalled.last_error.detail == "messages are waiting, but the source is paused");
  ends.readings.purge().value();
  CHECK(await_listed(BridgeState::idle).backlog == 0U);
}

}  // namespace
}  // namespace peerq::test::bridges
