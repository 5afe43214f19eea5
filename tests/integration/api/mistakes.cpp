// Typical mistakes of a user: each error has the right code, names its cause and adds no stock advice.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <initializer_list>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::test {
namespace {

struct Mistake {
  Error error;
  errc code;
  std::string cause;
};

/// The calls in a table run in the order of its rows.
void check_mistakes(std::initializer_list<Mistake> mistakes) {
  for (const Mistake& mistake : mistakes) {
    const std::string text = mistake.error.text();
    INFO("expected " << name_of(mistake.code) << " with: " << mistake.cause << "\ngot " << text);
    CHECK(mistake.error.code == mistake.code);
    CHECK(text.contains(mistake.cause));
    if (!mistake.error.detail.empty())
      CHECK(text == std::string(name_of(mistake.code)) + ": " + mistake.error.detail);
  }
}

constexpr errc bad_argument = errc::invalid_argument;

TEST_CASE("mistakes: creating and changing queues", "[api][ways]") {
  Opened opened;
  QueueService& node = opened.node;
  node.create_queue("orders", {.dead_letter_queue = "dead"}).value();
  node.create_queue("cache", {.durability = Durability::memory}).value();
  const auto named = [&](std::string_view name) { return node.create_queue(name).error(); };
  const auto create = [&](const QueueOptions& options) { return node.create_queue("new", options).error(); };
  check_mistakes({
      {named("my queue"), errc::invalid_name, "\"my queue\" is not a valid name: use only the characters"},
      {named(""), errc::invalid_name, "it has 0 characters, but must have 1 to 80"},
      {named(std::string(81, 'q')), errc::invalid_name, "it has 81 characters, but must have 1 to 80"},
      {named(".hidden"), errc::invalid_name, "must not start with a dot"},
      {named("_sys.mine"), errc::invalid_name, "the prefix \"_sys.\" is reserved"},
      {named("orders"), errc::queue_exists, "different options: `dead_letter_queue` is \"dead\", not none"},
      {node.open_queue("ordres").error(), errc::queue_not_found, "queue \"ordres\" does not exist"},
      {node.update_queue("ordres", QueueOptions{}).error(), errc::queue_not_found,
       "queue \"ordres\" does not exist"},
      {node.delete_queue("ordres").error(), errc::queue_not_found, "queue \"ordres\" does not exist"},
      {node.delete_queue("dead").error(), errc::in_use, "is the dead-letter queue of \"orders\""},
      {node.update_queue("cache", QueueOptions{}).error(), bad_argument,
       "is memory, not sync, and cannot be changed"},
      {node.update_queue("dead", QueueOptions{.dead_letter_queue = "orders"}).error(), bad_argument,
       "a cycle"},
      {node.list_queues({.max_queues = 0}).error(), bad_argument, "`max_queues` is 0, but must be between 1"},
      {create({.visibility_timeout = 13h}), bad_argument,
       "`visibility_timeout` is 13h, but must be between 1ms and 12h"},
      {create({.max_lease_time = 10s}), bad_argument,
       "is 10s, but must be between `visibility_timeout` (30s) and 7d"},
      {create({.delay = -90s}), bad_argument, "`delay` is -1m30s, but must be between 0s and 3650d"},
      {create({.retention = 500ms}), bad_argument, "`retention` is 500ms, but must be between 1s and"},
      {create({.max_message_size = 1 << 30}), bad_argument,
       "is 1 GiB, but must be between 1 byte and 16 MiB"},
      {create({.max_bytes = 1000}), bad_argument,
       "1000 bytes, but must be between `max_message_size` (256 KiB)"},
      {create({.max_messages = UINT64_MAX}), bad_argument, "`max_messages` is 18446744073709551615,"},
      {create({.partitions = 100}), bad_argument, "`partitions` is 100, but must be between 1 and 64"},
      {create({.home = 1}), bad_argument, "`home` requires `durability` interval or memory"},
      {create({.dead_letter_queue = "new"}), bad_argument, "must not be the queue itself"},
      {create({.dead_letter_queue = "cache"}), bad_argument, "less durable (memory) than its source (sync)"},
      {create({.type = QueueType::fifo, .dead_letter_queue = "dead"}), bad_argument,
       "is a standard queue, but must be fifo"},
      {create({.windows = {{.zone = "Mars/Olympus"}}}), bad_argument, "Mars/Olympus"},
  });
}

TEST_CASE("mistakes: sending", "[api][ways]") {
  Opened opened;
  const Queue queue =
      opened.node.create_queue("orders", {.max_message_size = 1024, .max_messages = 1}).value();
  const Queue fifo = opened.node.create_queue("steps", {.type = QueueType::fifo}).value();
  const Queue gone = opened.node.create_queue("gone").value();
  opened.node.delete_queue("gone").value();
  queue.send("first").value();
  const auto send = [&](const SendOptions& options) { return queue.send("x", options).error(); };
  const auto batch = [&](std::size_t size) {
    return queue.send_each(std::vector<Message>(size), {.atomic = true}).error();
  };
  const auto schedule = [&](const ScheduleOptions& options) {
    return queue.put_schedule("s", options).error();
  };
  check_mistakes({
      {send({}), errc::queue_full, "queue \"orders\" is full; `max_messages` is 1"},
      {batch(2), errc::queue_full, "no room for the messages: `max_messages` is 1"},
      {batch(0), bad_argument, "the batch has no messages"},
      {batch(1001), errc::batch_too_large, "1001 messages, but the limit is 1000"},
      {queue.send(std::string(2000, 'x')).error(), errc::message_too_large,
       "2000 bytes, more than the queue's `max_message_size` of 1 KiB"},
      {fifo.send("x").error(), bad_argument, "\"steps\" is a FIFO queue, so each message needs a `group_id`"},
      {gone.send("x").error(), errc::queue_deleted, "was deleted"},
      {send({.priority = 10}), bad_argument, "`priority` is 10, but must be between 0 and 9"},
      {send({.delay = -1s}), bad_argument, "`delay` is -1s"},
      {send({.delay = 1s, .deliver_at = std::chrono::system_clock::now()}), bad_argument, "are both set"},
      {send({.time_to_live = 0s}), bad_argument, "`time_to_live` is 0s, but must be between 1ms and"},
      {send({.attributes = {{"a\nb", "c"}}}), bad_argument, "key \"a?b\" must contain only printable ASCII"},
      {send({.reply_to = "a/b"}), errc::invalid_name, "`reply_to` \"a/b\" is not a valid name"},
      {send({.group_id = std::string(129, 'g')}), bad_argument,
       "`group_id` has 129 bytes, but the limit is 128"},
      {send({.timeout = 0s}), bad_argument, "`timeout` is 0s, but must be at least 1ms"},
      {schedule({.specification = "0 25 * * *"}), bad_argument, "25"},
      {schedule({.specification = "0 3 * * *", .zone = "Europe/Berln"}), bad_argument, "Europe/Berln"},
      {schedule({.specification = "0 3 * * *", .message = {.delay = 1s}}), bad_argument,
       "cannot have a `delay`"},
  });
}

TEST_CASE("mistakes: receiving, settling and redriving", "[api][ways]") {
  Opened opened;
  QueueService& node = opened.node;
  const Queue queue = node.create_queue("orders").value();
  const Queue cache = node.create_queue("cache", {.durability = Durability::memory}).value();
  node.create_queue("steps", {.type = QueueType::fifo}).value();
  const MessageId id = queue.send("x").value().id;
  const Delivery released = queue.receive().value().at(0);
  released.release().value();
  const Delivery held = queue.receive({.visibility_timeout = 1h}).value().at(0);
  const auto receive = [&](const ReceiveOptions& options) { return queue.receive(options).error(); };
  const auto transact = [&](const Transaction& transaction) { return node.transact(transaction).error(); };
  const std::vector<WeightedQueue> twice{{queue}, {queue}};
  check_mistakes({
      {receive({.max_messages = 5000}), bad_argument,
       "`max_messages` is 5000, but must be between 1 and 1000"},
      {receive({.wait = -1s}), bad_argument, "`wait` is -1s, but must not be negative"},
      {receive({.visibility_timeout = 24h}), bad_argument, "`visibility_timeout` is 1d, but must be between"},
      {receive({.bind_to_session = true}), bad_argument, "bind_to_session needs a session request"},
      {queue.receive_and_delete({.visibility_timeout = 1s}).error(), bad_argument, "takes no lease"},
      {node.receive_from(twice).error(), bad_argument, "queue \"orders\" is listed twice"},
      {queue.erase(to_string(id)).error(), errc::invalid_receipt, "the receipt is malformed"},
      {cache.erase(held.receipt()).error(), errc::invalid_receipt, "issued by another queue"},
      {released.erase().error(), errc::stale_receipt, "the receipt is no longer valid"},
      {held.extend(-1s).error(), bad_argument, "extension is -1s, but must not be negative"},
      {queue.cancel(id).error(), errc::lease_held, "in flight"},
      {cache.get(id).error(), errc::message_not_found, "queue \"cache\" has no message " + to_string(id)},
      {parse_message_id("42").error(), bad_argument, "\"42\" is not a message id"},
      {queue.park_group("g").error(), errc::not_supported, "only a group of a FIFO queue can be parked"},
      {queue.redrive({.target = "nobody"}).error(), errc::queue_not_found,
       "`target` queue \"nobody\" does not"},
      {queue.redrive({.target = "steps"}).error(), bad_argument, "\"steps\" must be a standard queue"},
      {queue.redrive({.target = "orders"}).error(), bad_argument, "cannot be redriven to itself"},
      {transact({}), bad_argument, "the transaction is empty"},
      {transact(Transaction().erase(held).erase(held)), bad_argument, "deletes the same message twice"},
      {transact(Transaction().erase(released)), errc::stale_receipt,
       "delete 0 of queue orders: the receipt is no longer valid"},
      {transact(Transaction().erase(held).send(cache, "x")), errc::cross_shard, "differ in durability"},
      {node.open_session({.idle = 1s}).error(), bad_argument, "idle is 1s, but must be between 10s and 1d"},
      {node.open_session(SessionId{7}).error(), errc::session_expired, "session 0000000000000007 has"},
  });
}

TEST_CASE("mistakes: users and rights", "[api]") {
  OpenedNode opened;
  Node& node = opened.node;
  node.create_queue("orders").value();
  node.create_queue("events").value();
  node.add_user("ann", {.password = "secret"}).value();
  node.grant("ann", "events", Right::look).value();
  const auto inproc = make_inproc_transport();
  const Server server = Server::start(node, {"inproc://mistakes"}, {.transports = {inproc}}).value();
  const auto connect = [&](const Credentials& credentials) {
    return Client::connect({"inproc://mistakes"}, {.credentials = credentials, .transports = {inproc}});
  };
  Client ann = connect({.user = "ann", .password = "secret"}).value();
  check_mistakes({
      {ann.open_queue("orders").error(), errc::permission_denied,
       "no rights on queue \"orders\"; grant the one that is needed, such as \"send\" to send"},
      {ann.open_queue("events").value().send("x").error(), errc::permission_denied, "send"},
      {ann.create_queue("mine").error(), errc::permission_denied, "manage"},
      {ann.list_users().error(), errc::permission_denied, "only an administrator"},
      {connect({.user = "ann"}).error(), bad_argument, "neither a password nor a `key_file`"},
      {connect({.password = "secret"}).error(), bad_argument, "no user"},
      {node.add_user("ann").error(), errc::user_exists, "user \"ann\" already exists"},
      {node.grant("eve", "*", Right::send).error(), errc::user_not_found, "user \"eve\" does not exist"},
      {node.grant("ann", "*.eu", Right::send).error(), bad_argument, "pattern \"*.eu\" is not valid"},
      {node.revoke("ann", "ev*", Right::look).error(), bad_argument, "for the exact pattern \"ev*\""},
  });
}

TEST_CASE("mistakes: opening a node and starting a server", "[api]") {
  OpenedNode opened;
  const std::string data = opened.directory.inside("data");
  const std::string other = opened.directory.inside("other");
  const std::string missing = opened.directory.inside("missing.key");
  const auto open = [](const NodeOptions& options) { return Node::open(options).error(); };
  const auto start = [&](const std::vector<std::string>& addresses) {
    return Server::start(opened.node, addresses, {.insecure = true});
  };
  const Server server = start({"tcp://127.0.0.1:0"}).value();
  check_mistakes({
      {open({}), bad_argument, "`data_dir` is empty"},
      {open({.data_dir = data}), errc::data_dir_locked, data},
      {open({.data_dir = other, .memory_budget = 64}), bad_argument,
       "is 64 bytes, but must be at least 4 MiB"},
      {open({.data_dir = other, .max_disk_bytes = 1024}), bad_argument,
       "`max_disk_bytes` is 1 KiB, but must"},
      {open({.data_dir = other, .cluster = ClusterOptions{.address = "inproc://a"}}), bad_argument,
       "`peers` is empty; list the initial or existing members"},
      {opened.node.add_peer("inproc://b").error(), errc::not_supported, "not part of a cluster"},
      {start({}).error(), bad_argument, "at least one address"},
      {start({"amqp://127.0.0.1:0"}).error(), bad_argument, "amqp://127.0.0.1:0"},
      {start(server.addresses()).error(), errc::in_use, server.addresses().front()},
      {public_key_of(missing).error(), bad_argument, missing},
  });
}

TEST_CASE("the error for an address with a password hides it", "[api]") {
  for (const char* address : {"tcp://ann:planted@127.0.0.1:1", "amqp://ann:planted@127.0.0.1:1/",
                              "tls://127.0.0.1:1?password=planted"}) {
    const Error error = Client::connect({address}).error();
    CAPTURE(error.text());
    CHECK(error == errc::invalid_argument);
    CHECK(!error.detail.contains("planted"));
  }
}

}  // namespace
}  // namespace peerq::test
