// What a bridge carries, and the kinds of sources and targets that it accepts and refuses.

#include <utility>

#include "integration/bridge/ends.hpp"
#include "peerq/topic.hpp"

namespace peerq::test::bridges {
namespace {

TEST_CASE("S104 a bridge carries a message's content and first send time, and respects the source's delays") {
  Ends ends(QueueOptions{});
  ends.outbox.send("body", {.attributes = {{"k", "v"}}, .correlation_id = "c", .priority = 7}).value();
  const auto sent_at = ends.outbox.peek().value().at(0).sent_at.time_since_epoch();
  ends.outbox.send("second hop", {.attributes = {{bridge_sent_at_attribute, "5"}}}).value();
  Attributes most;
  while (most.size() < limits::attributes_max) most.emplace(std::to_string(most.size()), "v");
  ends.outbox.send("no room for the time", {.attributes = most}).value();
  ends.outbox.send("later", {.delay = 1h}).value();
  CHECK(await_state(Bridge(ends.outbox, ends.to()), BridgeState::idle).forwarded == 3);

  const auto arrived = ends.readings.peek(10).value();
  REQUIRE(arrived.size() == 3);
  CHECK(arrived[0].body == "body");
  CHECK(arrived[0].attributes == Attributes{{"k", "v"}, {"peerq.sent_at", std::to_string(sent_at / 1ms)}});
  CHECK(arrived[0].correlation_id == "c");
  CHECK(arrived[0].priority == 7);
  CHECK(arrived[0].group_id == "outbox");
  CHECK(arrived[1].attributes == Attributes{{"peerq.sent_at", "5"}});
  CHECK(arrived[2].attributes == most);
}

/// In whole minutes, rounded up, for each waiting message; 0 if it has no time-to-live.
std::vector<std::int64_t> minutes_to_live(const Queue& queue) {
  std::vector<std::int64_t> minutes;
  const std::vector<MessageSummary> messages = queue.peek(10).value();
  const auto now = std::chrono::system_clock::now();
  minutes.reserve(messages.size());
  for (const MessageSummary& message : messages)
    minutes.push_back(
        std::chrono::ceil<std::chrono::minutes>(message.expires_at.value_or(now) - now).count());
  return minutes;
}

TEST_CASE("S104 a message keeps the shorter of its remaining time-to-live and the target's") {
  using Minutes = std::vector<std::int64_t>;
  Ends ends(QueueOptions{}, {.time_to_live = 3'570s});
  const Queue endless = ends.hub.create_queue("endless", {}).value();
  ends.hub.declare_topic("topic").value().subscribe("readings").value();
  const Server own = Server::start(ends.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  Client remote = Client::connect(own.addresses(), {.credentials = {.insecure = true}}).value();
  const auto forward = [&](const Queue& source, const std::string& target) {
    source.send("short", {.time_to_live = 570s}).value();
    source.send("long", {.time_to_live = 100 * 24h - 30s}).value();  // more than 32 bits of milliseconds
    source.send("none").value();
    await_status(Bridge(source, ends.to(target)), [](const BridgeStatus& now) { return now.forwarded == 3; });
  };
  forward(ends.outbox, "readings");
  forward(ends.outbox, "topic");
  CHECK(minutes_to_live(ends.readings) == Minutes{10, 60, 60, 10, 60, 60});
  forward(remote.open_queue("outbox").value(), "endless");
  CHECK(minutes_to_live(endless) == Minutes{10, 144'000, 0});
}

TEST_CASE("S104 each subscriber gets the shorter of the remaining time-to-live and its own") {
  using Minutes = std::vector<std::int64_t>;
  Ends ends(QueueOptions{}, {.time_to_live = 3'570s});
  const Queue endless = ends.hub.create_queue("endless", {}).value();
  const Topic topic = ends.hub.declare_topic("topic").value();
  topic.subscribe("readings").value();
  topic.subscribe("endless").value();
  ends.outbox.send("short", {.time_to_live = 570s}).value();
  ends.outbox.send("long", {.time_to_live = 24h - 30s}).value();
  ends.outbox.send("none").value();
  await_status(Bridge(ends.outbox, ends.to("topic")),
               [](const BridgeStatus& now) { return now.forwarded == 3; });
  CHECK(minutes_to_live(ends.readings) == Minutes{10, 60, 60});
  CHECK(minutes_to_live(endless) == Minutes{10, 1'440, 0});
}

TEST_CASE("S104 a function gets the time-to-live of a remote source's message only from a lease") {
  Device device(QueueOptions{});
  const Server own = Server::start(device.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  Client remote = Client::connect(own.addresses(), {.credentials = {.insecure = true}}).value();
  device.outbox.send("reading", {.time_to_live = 1h}).value();
  std::uint64_t offers = 0;
  std::uint64_t leased_offers = 0;
  const auto take_tenth = [&](BridgeFunction::Batch) {
    leased_offers += device.outbox.statistics().value().in_flight;
    return BridgeFunction::Verdicts(++offers < 10 ? 0 : 1, BridgeVerdict::stored());
  };
  await_status(Bridge(remote.open_queue("outbox").value(), {.send = take_tenth, .max_backoff = 10ms}),
               [](const BridgeStatus& now) { return now.forwarded == 1; });
  CHECK(leased_offers == 10);
}

TEST_CASE(
    "S104 a function gets the time-to-live that remains, under the same id, until the source expires it") {
  Device device({.type = QueueType::fifo, .dead_letter_queue = "dead", .dead_letter_expired = true});
  device.outbox.send("stale", {.time_to_live = 2s, .group_id = "g"}).value();
  device.outbox.send("fresh", {.group_id = "g"}).value();
  std::vector<BridgeMessage> offers;
  const auto refuse_stale = [&offers](BridgeFunction::Batch batch) {
    if (batch.front().body == "fresh") return BridgeFunction::Verdicts{BridgeVerdict::stored()};
    offers.push_back(batch.front());
    return BridgeFunction::Verdicts{};
  };
  await_status(Bridge(device.outbox, {.send = refuse_stale, .max_backoff = 100ms}),
               [](const BridgeStatus& now) { return now.forwarded == 1; });
  REQUIRE(offers.size() > 1);
  CHECK(offers.back().id == offers.front().id);
  CHECK(offers.front().time_to_live.value_or(1h) <= 2s);
  CHECK(offers.back().time_to_live < offers.front().time_to_live);
  CHECK(device.device.open_queue("dead").value().peek().value().at(0).failure.cause ==
        FailureCause::time_to_live);
}

TEST_CASE(
    "S104 a message that expires on its way from a remote source is not forwarded, and its group goes on") {
  Device device;
  const Server own = Server::start(device.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  Client remote = Client::connect(own.addresses(), {.credentials = {.insecure = true}}).value();
  // A large message stays leased while the function turns it down.
  device.outbox.send(std::string(200'000, 's'), {.time_to_live = 2s, .group_id = "g"}).value();
  const auto end = std::chrono::steady_clock::now() + 2500ms;
  device.outbox.send("fresh", {.group_id = "g"}).value();
  std::vector<std::size_t> taken;
  const auto take_late = [&](BridgeFunction::Batch batch) {
    if (std::chrono::steady_clock::now() < end && batch.front().body != "fresh")
      return BridgeFunction::Verdicts{};
    for (const BridgeMessage& message : batch) taken.push_back(message.body.size());
    return BridgeFunction::Verdicts(batch.size(), BridgeVerdict::stored());
  };
  await_status(Bridge(remote.open_queue("outbox").value(), {.send = take_late, .max_backoff = 100ms}),
               [](const BridgeStatus& now) { return now.forwarded > 0; });
  CHECK(taken == std::vector<std::size_t>{5});
  CHECK(device.outbox.statistics().value().expired == 1);
}

TEST_CASE("S105 a bridge refuses a target that cannot keep the guarantee, until it is corrected") {
  Ends ends(fifo, {.type = QueueType::fifo, .deduplication_window = 0ms});
  const Groups sent = fill(ends.outbox, 3);
  ends.hub.create_queue("interval", {.durability = Durability::interval}).value();
  ends.hub.create_queue("unique", {.deduplication_mode = DeduplicationMode::keep_first}).value();
  ends.hub.declare_topic("topic", {.type = QueueType::fifo}).value().subscribe("readings").value();
  for (const auto& [target, reason] :
       {std::pair("interval", "must be sync"), std::pair("unique", "deduplication_mode"),
        std::pair("topic", "\"readings\" cannot detect repeats")})
    await_problem(Bridge(ends.outbox, ends.to(target)), BridgeState::refused, reason);

  const Server own = Server::start(ends.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  ends.device.declare_topic("loop", {.type = QueueType::fifo}).value().subscribe("outbox").value();
  for (const char* target : {"outbox", "loop"}) {
    const Bridge circle(ends.outbox, {.addresses = own.addresses(), .queue = target});
    await_problem(circle, BridgeState::refused, "is the source itself");
  }

  const Bridge bridge(ends.outbox, ends.to());
  await_problem(bridge, BridgeState::refused, "deduplication_window");
  CHECK(ends.outbox.statistics().value().received == 0);
  ends.hub.update_queue("readings", fifo).value();
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);
}

TEST_CASE("S105 a bridge to a topic carries the subject, and keeps a message that matches nobody") {
  Ends ends;
  const Topic local = ends.device.declare_topic("events", {.type = QueueType::fifo}).value();
  local.subscribe("outbox").value();
  for (const char* subject : {"heat.1", "door.2", "heat.3"})
    local.publish(subject, {.group_id = "g", .subject = subject}).value();
  const Topic remote = ends.hub.declare_topic("events", {.type = QueueType::fifo}).value();
  const Bridge bridge(ends.outbox, ends.to("events"));
  await_problem(bridge, BridgeState::blocked, "has no subscriber");

  remote.subscribe("readings", {.subjects = {"heat."}}).value();
  await_problem(bridge, BridgeState::blocked, "matches the subject \"door.2\"");
  CHECK(drain(ends.readings) == Groups{{"g", {"heat.1"}}});
  remote.subscribe("readings", {.subjects = {"heat.", "door."}}).value();
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == Groups{{"g", {"door.2", "heat.3"}}});
}

TEST_CASE("S105 a bridge to a topic passes the messages of a standard source that match nobody") {
  Ends ends(QueueOptions{}, QueueOptions{});
  ends.hub.declare_topic("events").value().subscribe("readings", {.subjects = {"heat."}}).value();
  fill(ends.outbox, 50);
  const std::string too_long = "heat." + std::string(limits::subject_size_max, 'x');
  ends.outbox.send("odd", {.attributes = {{std::string(subject_attribute), too_long}}, .priority = 0})
      .value();
  ends.outbox.send("wanted", {.priority = 0, .subject = "heat.1"}).value();
  const Bridge bridge(ends.outbox, ends.to("events"));
  CHECK_FALSE(await_status(bridge, [](const BridgeStatus& now) { return now.backlog == 50U; }).is_healthy());
  CHECK(drain(ends.readings).at("").back() == "wanted");
}

TEST_CASE("S105 a bridge refuses a spread target that cannot deduplicate messages with a group") {
  Ends ends;
  ends.hub.create_queue("spread", {.partitions = 4, .placement = QueuePlacement::spread}).value();
  fill(ends.outbox, 20, 5);
  const Bridge bridge(ends.outbox, ends.to("spread"));
  CHECK(await_problem(bridge, BridgeState::refused, "deduplication_scope").backlog == 20U);
}

TEST_CASE("S105 a bridge warns of a target that drops messages") {
  const Ends ends(fifo, {.max_messages = 5, .overflow = Overflow::drop_oldest});
  await_state(Bridge(ends.outbox, ends.to()), BridgeState::idle);
  CHECK(ends.log->count(LogLevel::warning, "overflow drop_oldest") == 1);
}

TEST_CASE("S105 a bridge warns of a subscriber that drops messages") {
  Ends ends;
  const Topic topic = ends.hub.declare_topic("events").value();
  topic.subscribe("all").value();
  await_state(Bridge(ends.outbox, ends.to("events")), BridgeState::idle);
  CHECK(ends.log->count(LogLevel::warning, "overflow drop_oldest") == 0);
  topic.subscribe("latest", {.queue = {.max_messages = 5, .overflow = Overflow::drop_oldest}}).value();
  await_state(Bridge(ends.outbox, ends.to("events")), BridgeState::idle);
  CHECK(ends.log->count(LogLevel::warning, "overflow drop_oldest") == 1);
}

TEST_CASE("S104 a bridge keeps group order between spread queues, from a remote source that is cut off") {
  const QueueOptions spread{.type = QueueType::fifo,
                            .partitions = 4,
                            .deduplication_scope = DeduplicationScope::group,
                            .placement = QueuePlacement::spread};
  Ends ends(spread, spread);
  const Server server = Server::start(ends.device, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy to_source(server.addresses().front());
  Client client = Client::connect({to_source.address()}).value();
  const Bridge bridge(client.open_queue("outbox").value(), ends.to());
  await_state(bridge, BridgeState::idle);
  to_source.become(Network::refusing);
  CHECK_FALSE(await_problem(bridge, BridgeState::offline, "the source").backlog);
  const Groups sent = fill(ends.outbox, 400, 13);
  to_source.become(Network::healthy);
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);
}

TEST_CASE("S106 a bridge that only rejects is blocked until it forwards a message") {
  const Ends ends({}, {.max_message_size = 100});
  fill(ends.outbox, 3, 3, 200);
  const Bridge bridge(ends.outbox, ends.to());
  CHECK(await_problem(bridge, BridgeState::blocked, "takes at most").rejected == 3);
  fill(ends.outbox, 1);
  CHECK(await_state(bridge, BridgeState::idle).forwarded == 1);
}

TEST_CASE("S106 a bridge that starts before its source exists is listed as blocked") {
  Ends ends;
  const Bridge bridge(ends.device, "later", ends.to());
  await_that(bridge, [&] {
    const auto listed = list_bridges(ends.device).value();
    return listed.size() == 1 && listed[0].state == BridgeState::blocked;
  });
  const Groups sent = fill(ends.device.create_queue("later", fifo).value(), 3);
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);
}

TEST_CASE("a bridge with an invalid option has failed from the start, and names the option") {
  const Ends ends;
  const std::vector<std::string> at{ends.link.address()};
  const auto nothing = [](BridgeFunction::Batch) { return BridgeFunction::Verdicts(); };
  const std::vector<std::pair<std::string, BridgeOptions>> mistakes{
      {"no destination", {}},
      {"only one destination", {.addresses = at, .send = nothing}},
      {"no transport", {.addresses = {"mqtt://127.0.0.1:1"}}},
      {"`queue`: ", {.addresses = at, .queue = "a b"}},
      {"`name`: ", {.addresses = at, .name = "a b"}},
      {"neither a password", {.addresses = at, .client = {.credentials = {.user = "ann"}}}},
      {"`authority_file` missing.crt: No such file",
       {.addresses = {"tls://127.0.0.1:1"}, .client = {.tls = {.authority_file = "missing.crt"}}}},
      {"`certificate_file` missing.crt: No such file",
       {.addresses = {"tls://127.0.0.1:1"}, .client = {.tls = {.certificate_file = "missing.crt"}}}},
      {"batch_size", {.addresses = at, .batch_size = 0}},
      {"batch_size", {.addresses = at, .batch_size = 1'001}},
      {"batches_in_flight", {.addresses = at, .batches_in_flight = 65}},
      {"timeout", {.addresses = at, .timeout = 99ms}},
      {"max_backoff", {.addresses = at, .max_backoff = 12h + 1ms}}};
  for (const auto& mistake : mistakes) {
    const BridgeStatus status = Bridge(ends.outbox, mistake.second).status();
    CAPTURE(mistake.first, status.last_error.detail);
    CHECK(status.state == BridgeState::failed);
    CHECK(status.last_error.detail.contains(mistake.first));
    CHECK(Bridge::validate(mistake.second).error().detail == status.last_error.detail);
  }
  CHECK(ends.log->count(LogLevel::error, "has failed: invalid_argument: the bridge has no destination") == 1);
  CHECK(Bridge::validate(
      {.addresses = at, .batch_size = 1'000, .batches_in_flight = 64, .timeout = 100ms, .max_backoff = 12h}));
}

}  // namespace
}  // namespace peerq::test::bridges
