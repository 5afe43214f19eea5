// A bridge to a server while links, disks, queues and rights fail.

#include <atomic>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <optional>
#include <span>
#include <utility>

#include "api/queue/send.hpp"
#include "bridge/destination.hpp"
#include "integration/bridge/ends.hpp"
#include "integration/support/awaited.hpp"

namespace peerq::test::bridges {
namespace {

TEST_CASE("S104 a bridge starts offline, leases nothing, and forwards in group order once it connects") {
  Ends ends;
  ends.link.become(Network::refusing);
  const Groups sent = fill(ends.outbox, 600, 7);
  const Bridge bridge(ends.outbox, ends.to());
  const BridgeStatus offline = await_state(bridge, BridgeState::offline);
  CHECK(offline.backlog == 600U);
  CHECK_FALSE(offline.last_success_at);
  await_that(bridge, [&] { return ends.log->count(LogLevel::warning, "is offline (backlog 600") > 0; });
  CHECK(ends.outbox.statistics().value().received == 0);

  ends.link.become(Network::healthy);
  const BridgeStatus idle = await_state(bridge, BridgeState::idle);
  CHECK(idle.forwarded == 600);
  CHECK(idle.last_success_at > idle.last_error_at);
  CHECK(drain(ends.readings) == sent);
  await_that(bridge, [&] { return ends.log->count(LogLevel::info, "is forwarding to readings at") > 0; });
}

TEST_CASE("S104 a bridge repeats an unconfirmed batch only beyond the target's window, and says so") {
  const bool is_beyond = GENERATE(false, true);
  const bool restarts = GENERATE(false, true);
  CAPTURE(is_beyond, restarts);
  Ends ends(fifo, {.type = QueueType::fifo, .deduplication_window = is_beyond ? 200ms : 3'600'000ms});
  std::optional<Bridge> bridge(std::in_place, ends.outbox, ends.to());
  fill(ends.outbox, 1);
  await_state(*bridge, BridgeState::idle);
  drain(ends.readings);

  ends.link.lose_answers_after(1'000);
  const Groups sent = fill(ends.outbox, 5, 1, 1'000);
  await_that(*bridge, [&] { return ends.readings.statistics().value().ready == 5; });
  ends.link.become(Network::refusing);
  CHECK(await_state(*bridge, BridgeState::offline).backlog == 5U);
  CHECK(drain(ends.readings) == sent);
  if (restarts) bridge.emplace(ends.outbox, ends.to());
  std::this_thread::sleep_for(300ms);

  ends.link.become(Network::healthy);
  CHECK(await_state(*bridge, BridgeState::idle).possible_repeats == (is_beyond ? 5U : 0U));
  CHECK(drain(ends.readings) == (is_beyond ? sent : Groups()));
}

TEST_CASE("S104 the bridges of two copies of a directory lose nothing, and repeat nothing of the image") {
  Ends ends;
  ends.outbox.send("in the image", {.group_id = "g"}).value();
  REQUIRE(ends.device.close(wait_limit));
  std::filesystem::copy(ends.path, ends.directory.inside("clone"), std::filesystem::copy_options::recursive);
  std::vector<MessageId> ids;
  for (const char* name : {"device", "clone"}) {
    Node copy = Node::open({.data_dir = ends.directory.inside(name)}).value();
    const Queue outbox = copy.open_queue("outbox").value();
    ids.push_back(outbox.send("21 degrees", {.group_id = "g"}).value().id);
    await_state(Bridge(outbox, ends.to()), BridgeState::idle);
  }
  CHECK(ids.front() != ids.back());
  CHECK(drain(ends.readings) == Groups{{"g", {"in the image", "21 degrees", "21 degrees"}}});
}

TEST_CASE("S104 the names of cloned devices keep messages apart that are equal in everything else") {
  Ends ends;
  fill(ends.outbox, 1);
  REQUIRE(ends.device.close(wait_limit));
  for (const char* name : {"boiler-1", "boiler-2"}) {
    std::filesystem::copy(ends.path, ends.directory.inside(name), std::filesystem::copy_options::recursive);
    const Node clone = Node::open({.data_dir = ends.directory.inside(name)}).value();
    BridgeOptions options = ends.to();
    options.device = name;
    await_state(Bridge(clone, "outbox", options), BridgeState::idle);
    CHECK(ends.readings.receive_and_delete().value().at(0).attributes().at(bridge_device_attribute) == name);
  }
}

TEST_CASE("S105 a repeated send is uploaded in full if the server has not kept its message") {
  const Ends ends;
  Client client = Client::connect({ends.link.address()}).value();
  const Awaited<std::vector<Result<Sent>>> sent;
  detail::resend_refused<Sent>(client.open_queue("readings").value(),
                               {"body", {.group_id = "g", .deduplication_id = "1"}}, {}, sent);
  CHECK(sent.get().value().at(0));
  CHECK(drain(ends.readings) == Groups{{"g", {"body"}}});
}

TEST_CASE("S105 a failed send ends its own connection, but not one that has replaced it") {
  Ends ends;
  BridgeOptions options = ends.to();
  options.client.transports = all_transports();
  const auto destination = detail::bridging::make_server_destination(options);
  const auto await_connection = [&](errc wanted) {
    REQUIRE(eventually([&] { return destination->check_connection() == wanted; }));
  };
  REQUIRE(destination->prepare(ends.outbox, {}) == errc::ok);
  ends.link.become(Network::refusing);
  await_connection(errc::unreachable);
  ends.link.become(Network::healthy);
  await_connection(errc::ok);
  destination->recover_from(errc::outcome_unknown);
  CHECK(destination->check_connection() == errc::ok);

  REQUIRE(destination->prepare(ends.outbox, {}) == errc::ok);
  destination->recover_from(errc::outcome_unknown);
  CHECK(destination->check_connection() == errc::unreachable);
}

TEST_CASE("S105 a bridge that has been idle starts again with short pauses") {
  const Device source;
  fill(source.outbox, 1);
  std::atomic<int> calls = 0;
  const auto fail = [&](BridgeFunction::Batch) {
    ++calls;
    return BridgeFunction::Verdicts();
  };
  const Bridge bridge(source.outbox, {.send = fail, .timeout = 100ms});
  await_that(bridge, [&] { return calls >= 7; });
  source.outbox.purge().value();
  await_state(bridge, BridgeState::idle);
  const int before = calls;
  fill(source.outbox, 1);
  const auto began = std::chrono::steady_clock::now();
  await_that(bridge, [&] { return calls > before + 5; });
  // The first five pauses add up to 1.6 s, and each from the eighth on exceeds 3.7 s.
  CHECK(std::chrono::steady_clock::now() - began < 18s);
}

TEST_CASE("S104 a bridge continues when either queue is deleted and created again") {
  Ends ends;
  const Bridge bridge(ends.outbox, ends.to());
  const Groups sent = fill(ends.outbox, 3);
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);

  ends.device.delete_queue("outbox").value();
  await_problem(bridge, BridgeState::blocked, "queue_not_found: at the source");
  const Queue outbox = ends.device.create_queue("outbox", fifo).value();
  fill(outbox, 3);
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);

  ends.hub.delete_queue("readings").value();
  fill(outbox, 3);
  CHECK(await_problem(bridge, BridgeState::blocked, "no queue or topic \"readings\"").backlog == 3U);
  const Queue readings = ends.hub.create_queue("readings", fifo).value();
  CHECK(await_state(bridge, BridgeState::idle).forwarded == 9);
  CHECK(drain(readings) == sent);
}

TEST_CASE("S105 a full target costs a bridge neither messages, attempts nor their order") {
  const Overflow overflow = GENERATE(Overflow::reject, Overflow::block);
  Ends ends({.type = QueueType::fifo, .max_receives = 1},
            {.type = QueueType::fifo, .max_messages = 25, .overflow = overflow});
  const Groups sent = fill(ends.outbox, 150, 4);
  BridgeOptions options = ends.to();
  options.batch_size = 10;  // so that one of several batches in flight is stored in part
  options.timeout = 2s;
  const Bridge bridge(ends.outbox, options);
  CHECK(await_problem(bridge, BridgeState::blocked, "queue_full").backlog >= 125U);
  CHECK(ends.log->count(LogLevel::warning, "`max_receives` is 1") == 1);
  Groups arrived;
  const BridgeStatus last = await_status(bridge, [&](const BridgeStatus& status) {
    arrived = drain(ends.readings, arrived);
    return status.state == BridgeState::idle;
  });
  CHECK(arrived == sent);
  CHECK(last.possible_repeats == 0);
}

TEST_CASE("S105 a bridge drains a full disk, which then takes sends again") {
  Ends ends(fifo, {.type = QueueType::fifo, .max_message_size = 10'000}, 1 << 20);
  ends.outbox.send(std::string(20'000, 'x'), {.group_id = "g"}).value();
  Groups sent;
  for (const std::size_t size : {8'000U, 500U, 1U}) {
    for (;;) {
      const std::string body = std::to_string(sent["g"].size()) + std::string(size, '.');
      const auto result = ends.outbox.send(body, {.group_id = "g"});
      if (result.error() == errc::storage_full) break;
      REQUIRE(result);
      sent["g"].push_back(body);
    }
  }
  const Bridge bridge(ends.outbox, ends.to());
  CHECK(await_state(bridge, BridgeState::idle).rejected == 1);
  CHECK(drain(ends.readings) == sent);
  await_that(bridge,
             [&] { return ends.outbox.send(std::string(8'000, '.'), {.group_id = "g"}).has_value(); });
}

TEST_CASE("S105 a bridge passes a message that a full disk has no space to reject") {
  Ends ends(fifo, {.type = QueueType::fifo, .max_message_size = 100});
  fill(ends.device.create_queue("ballast").value(), 20, 1, 100'000);
  fill(ends.outbox, 1, 1, 200);
  const Groups sent = fill(ends.outbox, 5);
  REQUIRE(ends.device.close(wait_limit));
  Node full = Node::open({.data_dir = ends.path, .max_disk_bytes = 1 << 20}).value();
  BridgeOptions options = ends.to();
  options.batch_size = 1;
  const Bridge bridge(full, "outbox", options);
  await_status(bridge, [](const BridgeStatus& status) { return status.forwarded == 5; });
  await_problem(bridge, BridgeState::blocked, "storage_full: at the source");
  CHECK(drain(ends.readings) == sent);
  full.open_queue("ballast").value().purge().value();
  CHECK(await_state(bridge, BridgeState::idle).rejected == 1);
}

TEST_CASE("S105 a bridge rejects an oversized message with the reason, and sends the rest of its group") {
  const bool is_lowered_later = GENERATE(false, true);
  const QueueOptions small{.type = QueueType::fifo, .max_message_size = 100};
  Ends ends({.type = QueueType::fifo, .dead_letter_queue = "dead"}, is_lowered_later ? fifo : small);
  const Bridge bridge(ends.outbox, ends.to());
  await_state(bridge, BridgeState::idle);
  ends.hub.update_queue("readings", small).value();
  const std::string fits(100, 'f');
  const std::string oversized(101, 'o');
  std::vector<Message> messages;
  for (const std::string& body : {std::string("first"), oversized, fits, std::string("last")})
    messages.push_back({body, {.group_id = "g"}});
  ends.outbox.send_all(messages).value();

  CHECK(await_state(bridge, BridgeState::idle).rejected == 1);
  CHECK(drain(ends.readings) == Groups{{"g", {"first", fits, "last"}}});
  const MessageSummary dead = ends.device.open_queue("dead").value().peek().value().at(0);
  CHECK(dead.body == oversized);
  CHECK(dead.failure.last_error.starts_with("the message has "));
  await_that(bridge, [&] { return ends.log->count(LogLevel::warning, "dead-lettered or parked 1") == 1; });
}

TEST_CASE("S105 a bridge keeps its messages while its right is revoked") {
  Ends ends({.type = QueueType::fifo, .max_receives = 1});
  const std::string key_file = ends.directory.inside("key");
  ends.hub.add_user("sensor", {.keys = {create_login_key(key_file).value()}}).value();
  ends.hub.grant("sensor", "readings", Right::send).value();
  const Server guarded = Server::start(ends.hub, {"tcp://127.0.0.1:0"}).value();
  const ClientOptions login{.credentials = {.user = "sensor", .key_file = key_file}};
  const Bridge bridge(ends.outbox, {.addresses = guarded.addresses(), .queue = "readings", .client = login});
  await_state(bridge, BridgeState::idle);

  ends.hub.revoke("sensor", "readings", Right::send).value();
  const Groups sent = fill(ends.outbox, 10);
  CHECK(await_problem(bridge, BridgeState::blocked, "permission_denied").backlog == 10U);
  ends.hub.grant("sensor", "readings", Right::send).value();
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == sent);
}

TEST_CASE("S104 a bridge shrinks its batches when its link drops to 64 kbit/s") {
  Ends ends;
  BridgeOptions options = ends.to();
  options.timeout = 3s;
  const Bridge bridge(ends.outbox, options);
  const Groups fast = fill(ends.outbox, 200, 1, 1'000);
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == fast);

  ends.link.limit_rate(8'000);
  const Groups slow = fill(ends.outbox, 30, 1, 1'000);  // as one batch, they would never meet the timeout
  await_state(bridge, BridgeState::idle);
  CHECK(drain(ends.readings) == slow);
}

auto write_times(const std::string& directory) {
  std::map<std::filesystem::path, std::filesystem::file_time_type> times;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    std::error_code is_gone;
    times[file.path()] = file.last_write_time(is_gone);
  }
  return times;
}

TEST_CASE("S104 a bridge writes nothing to the disk while it is offline or idle") {
  Ends ends;
  const Bridge idle(ends.outbox, ends.to());
  fill(ends.outbox, 3);
  await_state(idle, BridgeState::idle);

  FaultProxy broken(ends.server.addresses().front());
  broken.become(Network::refusing);
  const Queue for_server = ends.device.create_queue("for_server", fifo).value();
  fill(for_server, 3);
  const Bridge offline(for_server, {.addresses = {broken.address()}, .max_backoff = 500ms});

  const Queue for_function = ends.device.create_queue("for_function", fifo).value();
  fill(for_function, 3);
  std::atomic<int> calls = 0;
  const auto unreachable = [&calls](std::span<const BridgeMessage>) {
    ++calls;
    return std::vector<BridgeVerdict>();
  };
  const Bridge custom(for_function, {.send = unreachable, .max_backoff = 500ms});
  await_that(custom, [&] { return calls > 3; });

  const auto last_entry = [&] { return ends.device.metrics().value().shards.at(1).applied; };
  const std::uint64_t entry = last_entry();
  // The node still writes a checkpoint of the earlier changes. The quiet time exceeds all the bridge's
  // periods.
  auto times = write_times(ends.directory.path());
  auto quiet_since = std::chrono::steady_clock::now();
  await_that(idle, [&] {
    std::this_thread::sleep_for(500ms);
    const auto before = std::exchange(times, write_times(ends.directory.path()));
    if (times != before) quiet_since = std::chrono::steady_clock::now();
    return std::chrono::steady_clock::now() - quiet_since > 6s;
  });
  CHECK(last_entry() == entry);
  CHECK(offline.status().state == BridgeState::offline);
  CHECK(custom.status().state == BridgeState::offline);
}

}  // namespace
}  // namespace peerq::test::bridges
