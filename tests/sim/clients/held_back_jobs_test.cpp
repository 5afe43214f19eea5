// Jobs that fail because the next queue is full, or because of a stop (S94), and the errors of full queues.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;

/// One job with a single attempt, and a full queue behind it.
struct HeldBackStage {
  testkit::SimCluster cluster{{.peers = 1, .full_stack = true}};
  Node& node = start();
  Queue jobs = node.create_queue("jobs", {.max_receives = 1}).value();
  Queue next = node.create_queue("next", {.max_messages = 1, .overflow = Overflow::block}).value();

  HeldBackStage() {
    jobs.send("job").value();
    next.send("old").value();
  }
  Node& start() {
    cluster.start(0).value();
    REQUIRE(cluster.leader());
    return cluster.node(0);
  }
  Result<std::vector<Sent>> pass_on(const Delivery& job) const {
    return node.transact(Transaction().erase(job).send(next, "new"));
  }
  void run_for(Milliseconds time) { cluster.scheduler().run_for(time); }
};

template <class T>
void throw_with_own_text(const Result<T>& result) {
  try {
    result.value();
  } catch (const BadResult&) {
    std::throw_with_nested(std::runtime_error("the stage failed"));
  }
}

Consumer held_back_consumer(const HeldBackStage& stage, std::string_view form) {
  if (form == "exception") return {stage.jobs, [&](const Delivery& job) { stage.pass_on(job).value(); }};
  if (form == "result") return {stage.jobs, [&](const Delivery& job) { return stage.pass_on(job); }};
  if (form == "false")
    return {stage.jobs, [&](const Delivery& job) { return stage.pass_on(job).has_value(); }};
  if (form == "void") return {stage.jobs, [&](const Delivery& job) { (void)stage.pass_on(job); }};
  if (form == "nested")
    return {stage.jobs, [&](const Delivery& job) { throw_with_own_text(stage.pass_on(job)); }};
  if (form == "code")
    return {stage.jobs, [&](const Delivery& job) { return stage.pass_on(job).error().code; }};
  if (form == "text") {
    return {stage.jobs, [&](const Delivery& job) {
              const auto sent = stage.pass_on(job);
              return sent ? done : retry("cannot pass it on (" + sent.error().text() + ")");
            }};
  }
  if (form == "retry")
    return {stage.jobs, [&](const Delivery& job) { return stage.pass_on(job) ? done : retry(); }};
  return {stage.jobs,
          [&](const Delivery&) { return stage.node.transact(Transaction().send(stage.next, "new")); }};
}

TEST_CASE("a job whose transaction finds a blocking queue full pauses and uses no attempt (S94)") {
  const std::string form =
      GENERATE("exception", "result", "false", "void", "retry", "nested", "code", "text", "no delete");
  CAPTURE(form);
  HeldBackStage stage;
  const Consumer consumer = held_back_consumer(stage, form);
  stage.run_for(10s);
  REQUIRE(stage.jobs.statistics().value().parked == 0);
  CHECK(consumer.statistics().handled < 16);
  CHECK(consumer.statistics().failed == 0);
  const auto warnings = stage.cluster.observer(0).lines(LogLevel::warning);
  REQUIRE(warnings.size() == 1);
  CHECK_THAT(warnings[0], ContainsSubstring("has returned 8 times without using an attempt"));
  stage.next.receive_and_delete().value();
  stage.run_for(5s);
  CHECK(stage.jobs.statistics().value().deleted == 1);
  CHECK(stage.next.receive().value().at(0).body() == "new");
}

TEST_CASE("earlier releases of a job do not lengthen its pause for a full queue (S94)") {
  HeldBackStage stage;
  for (int i = 0; i < 50; ++i) stage.jobs.receive().value().at(0).release().value();
  const Consumer consumer = held_back_consumer(stage, "result");
  stage.run_for(500ms);
  CHECK(consumer.statistics().handled >= 3);
}

TEST_CASE("a full queue excuses no other failure of a job (S94)") {
  const std::string cause = GENERATE("broken", "own reason", "never fit", "\"strict\"", "subscriber", "send");
  CAPTURE(cause);
  HeldBackStage stage;
  const Queue strict = stage.node.create_queue("strict", {.max_messages = 0}).value();
  const Topic topic = stage.node.declare_topic("news").value();
  topic.subscribe("reader", {.queue = {.max_messages = 0}}).value();
  const Consumer consumer(stage.jobs, [&](const Delivery& job) {
    (void)stage.pass_on(job);
    if (cause == "broken") throw std::runtime_error(cause);
    if (cause == "own reason") return retry(cause);
    if (cause == "send") strict.send("x").value();
    Transaction step = Transaction().erase(job).send(stage.next, "x");
    if (cause == "never fit") step.send(stage.next, "y");
    if (cause == "\"strict\"") step.send(strict, "y");
    if (cause == "subscriber") step.publish(topic, "y");
    const Error error = stage.node.transact(step).error();
    CHECK_THAT(error.detail, ContainsSubstring(cause));
    return retry(error.text());
  });
  stage.run_for(2s);
  CHECK(stage.jobs.statistics().value().parked == 1);
  CHECK(consumer.statistics().handled == 1);
}

TEST_CASE("a reason that only looks like back-pressure or a stop uses an attempt (S94)") {
  const std::string form = GENERATE("echo", "wording", "stop");
  CAPTURE(form);
  HeldBackStage stage;
  const Error of_another_job = stage.node.transact(Transaction().send(stage.next, "x")).error();
  std::optional<Consumer> consumer;
  consumer.emplace(stage.jobs, [&](const Delivery& job) {
    if (form == "echo") return retry("cannot parse: " + of_another_job.text());
    if (form == "stop") {
      consumer->stop_async(1s, [](const Result<void>&) {});
      return retry("closed: the customer has left");
    }
    (void)stage.pass_on(job);
    return retry("the handler returned status 500");
  });
  stage.run_for(2s);
  CHECK(stage.jobs.statistics().value().parked == 1);
}

TEST_CASE("a job that needs room in its own queue lets the jobs behind it make some (S94)") {
  HeldBackStage stage;
  QueueOptions options{.max_messages = 3, .overflow = Overflow::block};
  options.max_receives = 1;
  options.type = GENERATE(QueueType::standard, QueueType::fifo);
  const Queue pages = stage.node.create_queue("pages", options).value();
  const auto group = [&](const char* id) {
    return SendOptions{.group_id = options.type == QueueType::fifo ? id : ""};
  };
  pages.send("index", group("a")).value();
  pages.send("index", group("b")).value();
  pages.send("leaf", group("c")).value();
  const Consumer consumer(pages, [&](const Delivery& page) {
    Transaction step = Transaction().erase(page);
    if (page.body() == "index") step.send(pages, "leaf", group("c")).send(pages, "leaf", group("c"));
    return stage.node.transact(step);
  });
  stage.run_for(30s);
  CHECK(pages.statistics().value().deleted == 7);
}

TEST_CASE("a transaction that makes its own room passes the blocked senders (S76)") {
  HeldBackStage stage;
  stage.next.send_async("blocked", {}, [](const auto&) {});
  stage.run_for(1s);
  CHECK(stage.pass_on(stage.next.receive().value().at(0)));
}

TEST_CASE("a job whose send is cancelled by a stop is released, unless it fails otherwise (S94)") {
  const std::string form = GENERATE("exception", "result", "nested", "system_error", "broken");
  CAPTURE(form);
  HeldBackStage stage;
  std::optional<Consumer> consumer;
  consumer.emplace(stage.jobs, [&](const Delivery&, const std::stop_token& stop) {
    consumer->stop_async(1s, [](const Result<void>&) {});
    auto sent = stage.next.send("new", {.stop = stop});
    CHECK(sent.error() == errc::cancelled);
    if (form == "broken") throw std::runtime_error(form);
    if (form == "exception") sent.value();
    if (form == "nested") throw_with_own_text(sent);
    if (form == "system_error") throw std::system_error(sent.error().error_code());
    return sent;
  });
  stage.run_for(5s);
  CHECK(consumer->statistics().handled == 1);
  CHECK(stage.jobs.statistics().value().ready == (form == "broken" ? 0 : 1));
}

TEST_CASE("the error of a queue that is full of parked messages says so, and what to do (S15)") {
  HeldBackStage stage;
  REQUIRE(stage.node.add_user("admin", {.administrator = true}));
  Client client = stage.cluster.connect("admin", {0}).value();
  QueueService& service = GENERATE(false, true) ? static_cast<QueueService&>(client) : stage.node;
  const Overflow overflow = GENERATE(Overflow::block, Overflow::reject, Overflow::drop_oldest);
  const Queue queue = service.create_queue("q", {.max_messages = 2, .overflow = overflow}).value().within(1s);
  for (int i = 0; i < 2; ++i) {
    queue.send("bad").value();
    queue.receive().value().at(0).reject("broken").value();
  }
  const auto advises = ContainsSubstring(
      "queue \"q\" is full; 2 of its messages are parked after failing, and parked "
      "messages keep their room until you kick or cancel them");
  CHECK_THAT(queue.send("x").error().detail, advises);
  const std::vector<Message> batch(2, Message{"x"});
  CHECK_THAT(queue.send_each(batch, {.atomic = true}).error().detail, advises);
  CHECK_THAT(service.transact(Transaction().send(queue, "x")).error().detail, advises);
  if (overflow != Overflow::reject) return;
  const Topic topic = service.declare_topic("news").value();
  topic.subscribe("q").value();
  CHECK_THAT(topic.publish("x").error().detail,
             ContainsSubstring("subscriber \"q\"") && ContainsSubstring("2 of its messages are parked"));
}

}  // namespace
}  // namespace peerq::test
