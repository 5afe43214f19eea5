// Topics through the public API (S99-S103).

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <future>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "integration/support/acting_user.hpp"
#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {
namespace topic_cases {

/// Empties the queue, and joins the bodies.
std::string copies_in(const Queue& queue) {
  std::string bodies;
  for (auto left = queue.statistics().value().ready; left > 0; --left)
    bodies += queue.receive_and_delete({.wait = wait_limit}).value().at(0).body();
  return bodies;
}

std::string subscribers_of(QueueService& node, std::string_view topic) {
  std::string names;
  for (const Subscription& one : node.describe_topic(topic).value().subscriptions) names += one.queue + ";";
  return names;
}

void check_refusal(const Error& error, errc code, std::string_view reason) {
  INFO("expected " << reason << ", got " << error.text());
  CHECK(error.code == code);
  CHECK(error.detail.contains(reason));
}

TEST_CASE("S99 a publish reaches each matching subscriber once, also after a restart", "[api][ways]") {
  Opened opened;
  const Topic orders = opened.node.declare_topic("orders").value();
  CHECK(orders.publish("0").value().queues == 0);
  const Queue mail = orders.subscribe("mail", {.subjects = {"paid.", "paid.eu"}}).value();
  orders.subscribe("audit").value();

  auto waiting = std::async(std::launch::async, [&] { return await_delivery(mail); });
  CHECK(orders.publish("a", {.attributes = {{"k", "v"}}, .subject = "paid.eu"}).value().queues == 2);
  const Delivery copy = waiting.get();
  CHECK(copy.subject() == "paid.eu");
  CHECK(copy.attributes().at("k") == "v");
  copy.erase().value();
  CHECK(orders.publish("b", {.subject = "paid"}).value().queues == 1);
  CHECK(orders.publish(std::array{std::byte{'c'}}).value().queues == 1);
  CHECK(orders.publish("d", {.attributes = copy.attributes()}).value().queues == 2);
  CHECK(orders.publish("e", {.attributes = copy.attributes(), .subject = "new"}).value().queues == 1);

  opened.reopen();
  const Topic reopened = opened.node.open_topic("orders").value();
  CHECK(reopened.publish("f", {.subject = "paid.us"}).value().queues == 2);
  CHECK(copies_in(opened.node.open_queue("mail").value()) == "df");
  CHECK(copies_in(opened.node.open_queue("audit").value()) == "abcdef");
  CHECK(reopened.statistics().value().published == 7);
  CHECK(reopened.statistics().value().unmatched == 1);
}

TEST_CASE("S99 each subscriber deduplicates and delays by its own options", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("pages").value();
  const Queue window = topic.subscribe("window").value();
  const Queue content = topic.subscribe("content", {.queue = {.content_based_deduplication = true}}).value();
  CHECK_FALSE(topic.publish("a", {.deduplication_id = "1"}).value().deduplicated);
  CHECK(topic.publish("a", {.deduplication_id = "1"}).value().deduplicated);

  const Queue last =
      topic.subscribe("last", {.queue = {.deduplication_mode = DeduplicationMode::keep_last}}).value();
  const Queue later = topic.subscribe("later", {.queue = {.delay = 1h}}).value();
  for (const char* body : {"b", "c"})
    CHECK_FALSE(topic.publish(body, {.deduplication_id = "2"}).value().deduplicated);
  for (int i = 0; i < 2; ++i) topic.publish("d").value();
  CHECK(copies_in(window) == "abdd");
  CHECK(copies_in(content) == "abd");
  CHECK(copies_in(last) == "cdd");
  CHECK(later.statistics().value().delayed == 3);
}

TEST_CASE("S99 a repeated publish gets its first answer although the subscribers have changed",
          "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("orders").value();
  const Queue first = topic.subscribe("first").value();
  const Topic once = topic.in(opened.node.open_session().value().request(1));
  CHECK(once.publish("a").value().queues == 1);
  const Queue second = topic.subscribe("second").value();
  CHECK(once.publish("a").value().queues == 1);
  CHECK(copies_in(first) == "a");
  CHECK(copies_in(second).empty());
}

TEST_CASE("S99 a transaction deletes, sends and publishes, or does none of it", "[api][ways]") {
  Opened opened;
  const Queue input = opened.node.declare_queue("input").value();
  const Topic topic = opened.node.declare_topic("orders", {.beside = "input"}).value();
  const Queue big = topic.subscribe("big", {.subjects = {"x"}}).value();
  const Queue small = topic.subscribe("small", {.subjects = {"x"}, .queue = {.max_messages = 2}}).value();
  input.send("job").value();
  Transaction step;
  step.erase(await_delivery(input))
      .publish(topic, "p", {.subject = "x"})
      .send(small, "s")
      .publish(topic, "-");

  check_refusal(opened.node.transact(Transaction(step).send(small, "t")).error(), errc::queue_full,
                "subscriber \"small\"");
  CHECK(input.statistics().value().in_flight == 1);
  const auto sent = opened.node.transact(step).value();
  CHECK(big.get(sent.at(0).id).has_value());
  CHECK(small.get(sent.at(1).id).has_value());
  CHECK(sent.at(2).id == MessageId{});
  CHECK(opened.node.transact(step).error() == errc::message_not_found);
  CHECK(copies_in(big) == "p");
  CHECK(copies_in(small) == "sp");
}

TEST_CASE("S99 a spread FIFO topic keeps the order of each group in each subscriber", "[api][ways]") {
  Opened opened;
  const TopicOptions spread{.type = QueueType::fifo, .partitions = 4, .placement = QueuePlacement::spread};
  const Topic topic = opened.node.declare_topic("events", spread).value();
  const std::array queues{topic.subscribe("one").value(), topic.subscribe("two").value()};
  CHECK(queues[0].options().value().type == QueueType::fifo);
  check_refusal(topic.publish("a").error(), errc::invalid_argument, "FIFO topic");
  std::vector<Message> batch;
  std::map<std::string, std::string> expected;
  for (int i = 0; i < 24; ++i) {
    batch.push_back({std::to_string(i), {.group_id = std::to_string(i % 8)}});
    expected[batch.back().options.group_id] += batch.back().body;
  }
  CHECK(topic.publish_each(batch, {.atomic = true}).error() == errc::cross_shard);
  for (const Published& one : all_succeeded(topic.publish_each(batch)).value()) CHECK(one.queues == 2);
  for (const Queue& queue : queues) {
    std::map<std::string, std::string> received;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      const Delivery copy = queue.receive_and_delete({.wait = wait_limit}).value().at(0);
      received[std::string(copy.group_id())] += copy.body();
    }
    CHECK(received == expected);
  }
  CHECK(topic.statistics().value().published == batch.size());
}

TEST_CASE("S14 a typed batch is stored as a whole, or has a result for each value", "[api][ways]") {
  Opened opened;
  const TypedTopic<std::string, StringCodec> typed(opened.node.declare_topic("orders").value());
  const auto mail = typed.subscribe("mail", {.queue = {.max_message_size = 1}}).value();
  const std::vector<TypedMessage<std::string>> batch{{"a"}, {"too large"}};
  CHECK(mail.send_all(batch).error() == errc::message_too_large);
  CHECK(typed.publish_all(batch).error() == errc::message_too_large);
  CHECK(mail.queue().statistics().value().sent == 0);
  CHECK(mail.send_each(batch).value().at(1).error() == errc::message_too_large);
  CHECK(typed.publish_each(batch).value().at(1).error() == errc::message_too_large);
  CHECK(mail.send_all(std::span(batch).first(1)).value().size() == 1);
  CHECK(typed.publish_all(std::span(batch).first(1)).value().at(0).queues == 1);
  CHECK(copies_in(mail.queue()) == "aaaa");
}

TEST_CASE("a publish can be typed or asynchronous", "[api][ways]") {
  Opened opened;
  const TypedTopic<std::string, StringCodec> typed(opened.node.declare_topic("orders").value());
  const auto mail = typed.subscribe("mail").value();
  typed.publish("a").value();
  CHECK(mail.receive().value().at(0).value == "a");
  typed.topic().publish_async("b", [](const auto&) {});
  const std::vector<Message> batch{{"c"}, {"d", {.priority = 10}}};
  const auto start = [&](auto answer) { typed.topic().publish_each_async(batch, std::move(answer)); };
  CHECK(await_item_codes<Published>(start).value() == ItemCodes{errc::ok, errc::invalid_argument});
  CHECK(copies_in(mail.queue()) == "bc");
}

TEST_CASE("S100 a subscription lasts until it, its queue or its topic is removed", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("orders").value();
  const Queue mail = topic.subscribe("mail", {.subjects = {"a"}, .queue = {.max_receives = 3}}).value();
  topic
      .subscribe("mail",
                 {.subjects = {"b"}, .queue = {.max_in_flight = 7}, .resubscribe = Resubscribe::replace})
      .value();
  CHECK(mail.options().value().max_receives == 3);
  CHECK(mail.options().value().max_in_flight == 7);
  for (const char* subject : {"a", "b"}) topic.publish(subject, {.subject = subject}).value();
  CHECK(topic.unsubscribe("mail").value());
  CHECK_FALSE(topic.unsubscribe("mail").value());

  topic.subscribe("audit").value();
  opened.node.delete_queue("audit").value();
  opened.node.declare_queue("audit", {.overflow = Overflow::block}).value();
  CHECK(subscribers_of(opened.node, "orders").empty());
  CHECK(topic.publish("c", {.subject = "b"}).value().queues == 0);

  topic.subscribe("mail").value();
  opened.node.delete_topic("orders").value();
  check_refusal(opened.node.open_topic("orders").error(), errc::queue_not_found, "topic \"orders\"");
  CHECK(opened.node.declare_topic("orders").value().publish("d").value().queues == 0);
  check_refusal(topic.publish("e").error(), errc::queue_deleted, "topic \"orders\"");
  check_refusal(topic.subscribe("new").error(), errc::queue_deleted, "topic \"orders\"");
  CHECK(copies_in(mail) == "b");
  CHECK(opened.node.declare_queue("mail", {.overflow = Overflow::block}).has_value());
}

TEST_CASE("S100 concurrent subscriptions are all kept, up to the limit", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("orders").value();
  constexpr std::size_t threads = 10;
  const auto count_included = [&topic](std::size_t first) {
    std::size_t included = 0;
    for (std::size_t i = first; i < limits::subscribers_max; i += threads) {
      const std::string name = std::to_string(i) + "q";
      topic.subscribe(name, {.subjects = {name, "all"}}).value();
      included += topic.publish("own", {.subject = name}).value().queues;
    }
    return included;
  };
  std::array<std::future<std::size_t>, threads> counts;
  for (std::size_t i = 0; i < threads; ++i) counts[i] = std::async(std::launch::async, count_included, i);
  for (auto& count : counts) CHECK(count.get() == limits::subscribers_max / threads);
  CHECK(topic.publish("a", {.subject = "all"}).value().queues == limits::subscribers_max);
  check_refusal(topic.subscribe("more").error(), errc::limit_exceeded, "100 subscribers");
  CHECK(opened.node.open_queue("more").error() == errc::queue_not_found);
  CHECK(topic.subscribe("0q").has_value());

  for (const char* name : {"p", "q"}) opened.node.declare_topic(name).value();
  const auto page = opened.node.list_topics({.max_topics = 2}).value();
  REQUIRE(page.size() == 2);
  CHECK(page[0].subscriptions.size() == limits::subscribers_max);
  CHECK(opened.node.list_topics({.after = page[1].name}).value().at(0).name == "q");
}

TEST_CASE("S100 a subscription holds from its return on, through any peer and after a failover",
          "[cluster]") {
  OpenedCluster cluster;
  const std::size_t leader = cluster.leader();
  Node& one = cluster.node((leader + 1) % 3);
  Node& other = cluster.node((leader + 2) % 3);
  one.declare_topic("shared").value();
  one.declare_topic("spread", {.placement = QueuePlacement::spread}).value();
  const std::array<std::string, 2> names{"shared", "spread"};
  for (const std::string& name : names) {
    one.open_topic(name).value().subscribe(name + "-1").value();
    CHECK(other.open_topic(name).value().publish("a").value().queues == 1);
  }
  for (const std::string& name : names) one.open_topic(name).value().subscribe(name + "-2").value();
  cluster.abandon(leader);
  for (const std::string& name : names) {
    const Topic topic = other.open_topic(name).value();
    CHECK(topic.publish("b").value().queues == 2);
    one.open_topic(name).value().subscribe(name + "-3", {.queue = {.max_messages = 1}}).value();
    CHECK(topic.publish("c").value().queues == 3);
    check_refusal(topic.publish("d").error(), errc::queue_full, name + "-3");
    CHECK(copies_in(one.open_queue(name + "-1").value()) == "abc");
    CHECK(copies_in(one.open_queue(name + "-2").value()) == "bc");
  }
}

TEST_CASE("S100 a restarted peer without a quorum gets its topic and its subscription", "[cluster]") {
  OpenedCluster cluster;
  const std::size_t last = cluster.leader();
  cluster.node(last).declare_topic("orders").value().subscribe("mail").value();
  for (std::size_t i = 0; i < 3; ++i) cluster.close((last + i) % 3);
  NodeOptions options = cluster.options(last);
  options.call_timeout = 2s;
  const auto log = std::make_shared<RecordedLog>();
  options.observer = log;
  cluster.open(last, options).value();
  const Topic topic = cluster.node(last).declare_topic("orders").value();
  CHECK(topic.subscribe("mail").value().name() == "mail");
  CHECK(topic.subscribe("mail", {.subjects = {"other"}}).error() == errc::no_quorum);
  CHECK(log->count(LogLevel::warning, "topic orders: no leader has confirmed the subscription of mail") == 1);
}

TEST_CASE("S101 a subscriber that refuses a message is named, and no queue gets a copy", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("orders", {.type = QueueType::fifo}).value();
  const Queue all = topic.subscribe("all", {.queue = {.type = QueueType::standard}}).value();
  const Queue small =
      topic.subscribe("small", {.subjects = {"s"}, .queue = {.max_message_size = 50, .max_messages = 1}})
          .value();
  const SendOptions both{.group_id = "g", .subject = "s"};
  check_refusal(topic.publish(std::string(50, 'x'), both).error(), errc::message_too_large,
                "subscriber \"small\"");
  const std::vector<Message> batch{
      {"a", both}, {"b", both}, {"c", {.group_id = "g"}}, {"d", {.group_id = "h"}}};
  check_refusal(topic.publish_each(batch, {.atomic = true}).error(), errc::queue_full,
                "subscriber \"small\"");
  const auto results = topic.publish_each(batch).value();
  CHECK(results.at(0).value().queues == 2);
  check_refusal(results.at(1).error(), errc::queue_full, "subscriber \"small\"");
  check_refusal(results.at(2).error(), errc::queue_full, "subscriber \"small\"");
  CHECK(results.at(3).value().queues == 1);
  check_refusal(topic.publish("e", both).error(), errc::queue_full, "`max_messages` is 1");
  CHECK(copies_in(all) == "ad");
  CHECK(copies_in(small) == "a");
  CHECK(topic.publish("e", both).value().queues == 2);
}

TEST_CASE("S101 a subscriber with drop_oldest loses only its own messages", "[api][ways]") {
  Opened opened;
  const Topic topic = opened.node.declare_topic("prices").value();
  const Queue all = topic.subscribe("all").value();
  const Queue latest =
      topic.subscribe("latest", {.queue = {.max_messages = 1, .overflow = Overflow::drop_oldest}}).value();
  std::vector<Message> batch(40);
  batch.back().body = "last";
  all_succeeded(topic.publish_each(batch, {.atomic = true})).value();
  const Delivery held = await_delivery(latest);
  CHECK(held.body() == "last");
  CHECK(topic.publish("nothing older can be dropped").value().queues == 2);
  held.erase().value();
  CHECK(latest.statistics().value().ready == 1);
  topic.publish("a").value();
  CHECK(latest.statistics().value().dropped == 40);
  CHECK(copies_in(latest) == "a");
  CHECK(all.statistics().value().ready == 42);
}

TEST_CASE("S101 a larger replacement displaces an older message, even a delayed one", "[api]") {
  OpenedNode opened;
  const Topic topic = opened.node.declare_topic("pages").value();
  const QueueDeclaration tight{.max_message_size = 4,
                               .max_bytes = 4,
                               .overflow = Overflow::drop_oldest,
                               .deduplication_mode = DeduplicationMode::keep_last};
  const Queue index = topic.subscribe("index", {.queue = tight}).value();
  topic.publish("far", {.delay = 1h}).value();
  topic.publish("a", {.deduplication_id = "page"}).value();
  topic.publish("bb", {.deduplication_id = "page"}).value();
  CHECK(index.statistics().value().dropped == 1);
  CHECK(copies_in(index) == "bb");
}

TEST_CASE("S102 a refused subscription says why and changes nothing", "[api][ways]") {
  Opened opened;
  QueueService& node = opened.node;
  const Topic topic = node.declare_topic("orders").value();
  node.declare_topic("other").value();
  const auto refusal = [&topic](QueueDeclaration queue) {
    queue.dead_letter_queue = "dead";
    return topic.subscribe("new", {.queue = std::move(queue)}).error();
  };
  check_refusal(refusal({.durability = Durability::interval}), errc::cross_shard, "durability");
  check_refusal(refusal({.overflow = Overflow::block}), errc::invalid_argument, "block");
  check_refusal(refusal({.type = QueueType::fifo}), errc::invalid_argument, "FIFO topic");
  check_refusal(refusal({.beside = "other"}), errc::invalid_argument, "beside");
  check_refusal(topic.subscribe("other").error(), errc::invalid_argument, "it is a topic");
  check_refusal(topic.subscribe("orders").error(), errc::invalid_argument, "it is a topic");
  check_refusal(topic.subscribe("new", {.queue = {.dead_letter_queue = "other"}}).error(),
                errc::invalid_argument, "is a topic");
  for (const char* pattern : {"paid.*", "#", "paid.>"})
    check_refusal(topic.subscribe("new", {.subjects = {pattern}}).error(), errc::invalid_argument,
                  "wildcard");
  CHECK(node.list_queues().value().empty());

  const Queue far = node.declare_queue("far", {.placement = QueuePlacement::spread}).value();
  check_refusal(topic.subscribe("far", {.queue = {.max_receives = 3}}).error(), errc::cross_shard, "shards");
  CHECK(far.options().value().max_receives == 0);
  topic.subscribe("mail").value();
  check_refusal(node.update_queue("mail", QueueOptions{.overflow = Overflow::block}).error(),
                errc::invalid_argument, "topic \"orders\"");
  check_refusal(node.spread_queue("mail").error(), errc::in_use, "topic \"orders\"");
  CHECK(subscribers_of(node, "orders") == "mail;");
}

TEST_CASE("S102 the calls for queues neither list nor use a topic", "[api][ways]") {
  Opened opened;
  QueueService& node = opened.node;
  const Topic topic = node.declare_topic("a-topic").value();
  const Queue mail = topic.subscribe("mail").value();
  CHECK(node.list_queues({.max_queues = 1}).value().at(0).name == "mail");
  for (const Error& error :
       {node.open_queue("a-topic").error(), node.describe_queue("a-topic").error(),
        node.update_queue("a-topic", QueueOptions{}).error(), node.spread_queue("a-topic").error(),
        node.delete_queue("a-topic").error(), mail.redrive({.target = "a-topic"}).error()})
    check_refusal(error, errc::queue_not_found, "is a topic");
  for (const Error& error : {node.declare_queue("a-topic").error(), node.create_queue("a-topic").error(),
                             node.update_queue("mail", QueueOptions{.dead_letter_queue = "a-topic"}).error()})
    check_refusal(error, errc::invalid_argument, "is a topic");
  check_refusal(node.declare_topic("mail").error(), errc::invalid_argument, "is a queue");
  check_refusal(node.delete_topic("mail").error(), errc::queue_not_found, "is a queue");
  check_refusal(node.declare_topic("a-topic", {.type = QueueType::fifo}).error(), errc::invalid_argument,
                "`type` is standard");

  const Queue& by_id = detail::Access::target(topic);
  check_refusal(by_id.send_request("a", {.timeout = 1h}).error(), errc::invalid_argument, "requests");
  check_refusal(by_id.put_schedule("s", {.specification = "* * * * *"}).error(), errc::invalid_argument,
                "is a topic");
  CHECK(topic.publish("b").value().queues == 1);
  CHECK(copies_in(mail) == "b");
}

TEST_CASE("S102 a spread topic refuses the deduplication that a subscriber could not do", "[api]") {
  OpenedNode opened;
  const Topic topic =
      opened.node.declare_topic("orders", {.partitions = 2, .placement = QueuePlacement::spread}).value();
  const Queue mail = topic.subscribe("mail").value();
  check_refusal(topic.subscribe("new", {.queue = {.content_based_deduplication = true}}).error(),
                errc::invalid_argument, "several shards");
  check_refusal(topic.subscribe("new", {.queue = {.partitions = 4}}).error(), errc::invalid_argument,
                "`partitions` must be 2");
  topic.publish("a", {.group_id = "g", .deduplication_id = "1"}).value();
  topic.subscribe("wide", {.queue = {.deduplication_scope = DeduplicationScope::queue}}).value();
  check_refusal(topic.publish("b", {.group_id = "g", .deduplication_id = "2"}).error(), errc::cross_shard,
                "subscriber \"wide\"");
  CHECK(copies_in(mail) == "a");
}

TEST_CASE("S102 subjects and copies are accepted up to their limits", "[api]") {
  OpenedNode opened;
  const Topic topic = opened.node.declare_topic("orders").value();
  const std::string longest(limits::subject_size_max, 's');
  SubscribeOptions most{.subjects = std::vector<std::string>(limits::subjects_max, longest)};
  topic.subscribe("mail", most).value();
  CHECK(topic.publish("a", {.subject = longest}).value().queues == 1);
  check_refusal(topic.publish("a", {.subject = longest + "s"}).error(), errc::invalid_argument, "subject");
  check_refusal(topic.subscribe("mail", {.subjects = {longest + "s"}}).error(), errc::invalid_argument,
                "length");
  most.subjects.emplace_back("s");
  check_refusal(topic.subscribe("mail", most).error(), errc::invalid_argument, "number of subjects");
  SendOptions crowded{.subject = "s"};
  for (std::size_t i = 1; i < limits::attributes_max; ++i) crowded.attributes[std::to_string(i)] = "v";
  CHECK(topic.publish("a", crowded).has_value());
  crowded.attributes["last"] = "v";
  check_refusal(topic.publish("a", crowded).error(), errc::invalid_argument, "subject");

  constexpr std::size_t subscribers = 16;
  for (std::size_t i = 0; i < subscribers; ++i) topic.subscribe(std::to_string(i)).value();
  std::vector<Message> batch(16, {std::string(limits::publish_bytes_max / subscribers / 16, 'x')});
  CHECK(all_succeeded(topic.publish_each(batch)).has_value());
  batch.back().body += 'x';
  check_refusal(topic.publish_each(batch).error(), errc::batch_too_large, "copies");
}

TEST_CASE("S103 a publisher needs rights only on the topic, and a subscriber on both sides", "[api]") {
  LoggedNode opened;
  opened.node.declare_topic("orders").value();
  opened.node.declare_topic("secret").value();
  const NodeAccess access(opened.node);
  UserHandle shop = access.as(enrol_user(opened.node, access, "shop", "orders", Right::send));
  UserHandle mailer = access.as(enrol_user(opened.node, access, "mailer", "orders", Right::look));
  const Topic of_shop = shop.declare_topic("orders").value();
  const Topic of_mailer = mailer.open_topic("orders").value();

  opened.node.grant("mailer", "mail", Right::manage).value();
  opened.node.grant("mailer", "foreign", Right::receive).value();
  check_refusal(of_mailer.subscribe("mail").error(), errc::permission_denied, "receive right on topic");
  opened.node.grant("mailer", "orders", Right::receive).value();
  check_refusal(of_mailer.subscribe("foreign").error(), errc::permission_denied, "manage right on queue");
  check_refusal(of_mailer.subscribe("mail", {.queue = {.dead_letter_queue = "foreign"}}).error(),
                errc::permission_denied, "\"foreign\"");
  of_mailer.subscribe("mail", {.subjects = {"paid."}, .queue = {.max_message_size = 99}}).value();

  CHECK(of_shop.publish("a", {.subject = "paid.eu"}).value().queues == 1);
  CHECK(shop.transact(Transaction().publish(of_shop, "b", {.subject = "paid.eu"})).has_value());
  CHECK(shop.describe_topic("orders").value().subscriptions.at(0).max_message_size == 99);
  CHECK(shop.list_topics().value().size() == 1);
  for (const Error& error :
       {of_mailer.publish("c").error(), mailer.transact(Transaction().publish(of_mailer, "c")).error(),
        of_shop.unsubscribe("mail").error(), shop.delete_topic("orders").error(),
        shop.open_topic("secret").error()})
    CHECK(error == errc::permission_denied);
  CHECK(of_mailer.unsubscribe("mail").value());
  opened.node.grant("shop", "orders", Right::manage).value();
  CHECK(of_shop.unsubscribe("mail").has_value());
  shop.delete_topic("orders").value();
  for (const char* line : {R"("mailer": subscribe queue "mail" to topic "orders" (subjects "paid.";)",
                           R"("mailer": unsubscribe queue "mail" from topic "orders": ok)",
                           R"("shop": delete topic "orders": ok)"})
    CHECK(opened.log->count(LogLevel::info, line) == 1);
}

TEST_CASE("S111 a topic is created with all its subscriptions, or not at all", "[api][ways]") {
  Opened opened;
  opened.create("audit");
  opened.create("mail", {.beside = "audit"});
  opened.create("ordered", {.type = QueueType::fifo, .beside = "audit"});
  const auto declare = [&](const std::string& second) {
    return peerq::detail::declare_subscribed_topic(opened.node, "orders", {},
                                                   {{"audit", {}}, {second, {"paid."}}});
  };
  check_refusal(declare("ordered").error(), errc::invalid_argument, "needs a FIFO topic");
  CHECK(opened.node.list_topics().value().empty());
  CHECK(declare("mail").value().empty());
  CHECK(declare("mail").value().empty());

  opened.reopen();
  const Topic orders = opened.node.open_topic("orders").value();
  CHECK(orders.publish("a", {.subject = "paid.eu"}).value().queues == 2);
  CHECK(orders.publish("b").value().queues == 1);
  opened.node.delete_queue("audit").value();
  CHECK(subscribers_of(opened.node, "orders") == "mail;");
}

TEST_CASE("S111 creating a topic with subscriptions needs the rights of each step", "[api]") {
  LoggedNode opened;
  opened.node.create_queue("mail").value();
  const NodeAccess access(opened.node);
  UserHandle shop = access.as(enrol_user(opened.node, access, "shop", "mail", Right::look));
  const auto declare = [&] {
    return peerq::detail::declare_subscribed_topic(shop, "orders", {}, {{"mail", {}}});
  };
  check_refusal(declare().error(), errc::permission_denied, "manage right on queue");
  opened.node.grant("shop", "mail", Right::manage).value();
  check_refusal(declare().error(), errc::permission_denied, "manage right on topic");
  opened.node.grant("shop", "orders", Right::manage).value();
  check_refusal(declare().error(), errc::permission_denied, "receive right on topic");
  opened.node.grant("shop", "orders", Right::receive).value();
  CHECK(declare().has_value());
  CHECK(opened.log->count(LogLevel::info,
                          R"(create topic "orders", subscribe queue "mail" (all subjects): ok)") == 1);
}

TEST_CASE("S100 a subject that looks like a pattern or a list gets a warning with the prefixes to use",
          "[api]") {
  const auto warning = [](const char* subject) {
    return peerq::detail::subjects_warning({"t", "q", {subject}});
  };
  for (const char* list :
       {"a.,b.", "a., b.", "[a., b.]", R"(["a.", "b."])", "{a.,b.}", "a.;b.", "^(a.|b.)"}) {
    INFO(list);
    CHECK(warning(list).ends_with(R"(use the separate subjects "a.", "b.")"));
  }
  for (const char* pattern :
       {"home/+/temp", "home/+", "home/#/temp", "home/>/temp", "home/%", " home/", "home/,"}) {
    INFO(pattern);
    CHECK(warning(pattern).ends_with(R"(use the subject "home/")"));
  }
  for (const char* all : {"#.error", "+", "[]"}) CHECK(warning(all).contains("give no subjects"));
  for (const char* plain :
       {"", "paid.", "/home/", "c++.", "c#.", "+49", "cpu[0]", "ERROR ", "eu|", "new york"})
    CHECK(warning(plain).empty());
}

TEST_CASE("S100 a new subject that is a pattern is refused, with the prefixes to give", "[api]") {
  OpenedNode opened;
  const Topic topic = opened.node.declare_topic("t").value();
  const auto subscribe = [&topic](const char* subject) {
    return topic.subscribe("q", {.subjects = {subject}, .resubscribe = Resubscribe::replace}).error();
  };
  const auto check_advice = [&](std::initializer_list<const char*> patterns, const char* advice) {
    for (const char* pattern : patterns) {
      INFO(pattern);
      check_refusal(subscribe(pattern), errc::invalid_argument, advice);
    }
  };
  check_advice({"a.%", "a.?", "a.{x,y}", "a.(x|y).b", "^a."}, R"(give the prefix "a.")");
  check_advice({"a%", "^a$", R"(a\.x)", R"(^a\.x)"}, R"(give the prefix "a")");
  check_advice({"a.,b.", "a. || b.", "{a.,b.}", R"(["a.", "b."])", "^(a.|b.)"}, R"(prefixes "a.", "b.")");
  check_advice({"", "%", "^", "+/a"}, "no subjects to get every message");
  CHECK(opened.node.list_queues().value().empty());
  for (const char* plain : {"c++.", "c#.", "+49", "cpu[0]", "[ERROR] ", "f(a,b)", "eu|paid", "sale.50%",
                            "why?", "$SYS/", "Acme Inc., Paris", R"(C:\logs\)"}) {
    INFO(plain);
    CHECK(subscribe(plain) == errc::ok);
  }
}

TEST_CASE("S100 a node logs doubtful subjects once", "[api]") {
  LoggedNode opened;
  const Topic topic = opened.node.declare_topic("home").value();
  topic.subscribe("heat", {.subjects = {"a,b"}}).value();
  topic.subscribe("heat", {.subjects = {"a,b"}}).value();
  CHECK(opened.log->count(LogLevel::warning, "literally") == 1);
}

}  // namespace topic_cases
}  // namespace
}  // namespace peerq::test
