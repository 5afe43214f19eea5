// Jobs that fail because the next queue is full, or because of a stop (S94), and the errors of full queues.

#include <catch2/matchers/catch_matchers_string.hpp>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

/// One job with a single attempt, and a full queue behind it.
struct HeldBackStage : SimRig {
  HeldBackStage() : SimRig({.peers = 1, .full_stack = true}) {
    jobs.send("job").value();
    next.send("old").value();
  }
  Result<std::vector<Sent>> pass_on(const Delivery& job) {
    return node(0).transact(Transaction().erase(job).send(next, "new"));
  }

  Queue jobs = create("jobs", {.max_receives = 1});
  Queue next = create("next", {.max_messages = 1, .overflow = Overflow::block});
};

template <class T>
void throw_with_own_text(const Result<T>& result) {
  try {
    result.value();
  } catch (const BadResult&) {
    std::throw_with_nested(std::runtime_error("the stage failed"));
  }
}

Consumer held_back_consumer(HeldBackStage& rig, std::string_view form) {
  if (form == "exception") return {rig.jobs, [&](const Delivery& job) { rig.pass_on(job).value(); }};
  if (form == "result") return {rig.jobs, [&](const Delivery& job) { return rig.pass_on(job); }};
  if (form == "false") return {rig.jobs, [&](const Delivery& job) { return rig.pass_on(job).has_value(); }};
  if (form == "void") return {rig.jobs, [&](const Delivery& job) { (void)rig.pass_on(job); }};
  if (form == "nested")
    return {rig.jobs, [&](const Delivery& job) { throw_with_own_text(rig.pass_on(job)); }};
  if (form == "code") return {rig.jobs, [&](const Delivery& job) { return rig.pass_on(job).error().code; }};
  if (form == "text") {
    return {rig.jobs, [&](const Delivery& job) {
              const auto sent = rig.pass_on(job);
              return sent ? done : retry("cannot pass it on (" + sent.error().text() + ")");
            }};
  }
  if (form == "retry")
    return {rig.jobs, [&](const Delivery& job) { return rig.pass_on(job) ? done : retry(); }};
  return {rig.jobs,
          [&](const Delivery&) { return rig.node(0).transact(Transaction().send(rig.next, "new")); }};
}

TEST_CASE("a job whose transaction finds a blocking queue full pauses and uses no attempt (S94)") {
  const std::string form =
      GENERATE("exception", "result", "false", "void", "retry", "nested", "code", "text", "no delete");
  CAPTURE(form);
  HeldBackStage rig;
  const Consumer consumer = held_back_consumer(rig, form);
  rig.run_for(10s);
  REQUIRE(rig.jobs.statistics().value().parked == 0);
  CHECK(consumer.statistics().handled < 16);
  CHECK(consumer.statistics().failed == 0);
  const auto warnings = rig.observer(0).lines(LogLevel::warning);
  REQUIRE(warnings.size() == 2);
  CHECK(rig.lines_containing(0, LogLevel::warning, "the cluster survives no loss") == 1);  // it has one peer
  CHECK(rig.lines_containing(0, LogLevel::warning, "has returned 8 times without using an attempt") == 1);
  rig.next.receive_and_delete().value();
  rig.run_for(5s);
  CHECK(rig.jobs.statistics().value().deleted == 1);
  CHECK(rig.next.receive().value().at(0).body() == "new");
}

TEST_CASE("earlier releases of a job do not lengthen its pause for a full queue (S94)") {
  HeldBackStage rig;
  for (int i = 0; i < 50; ++i) rig.jobs.receive().value().at(0).release().value();
  const Consumer consumer = held_back_consumer(rig, "result");
  rig.run_for(500ms);
  CHECK(consumer.statistics().handled >= 3);
}

TEST_CASE("a full queue excuses no other failure of a job (S94)") {
  const std::string cause = GENERATE("broken", "own reason", "never fit", "\"strict\"", "subscriber", "send");
  CAPTURE(cause);
  HeldBackStage rig;
  const Queue strict = rig.create("strict", {.max_messages = 0});
  const Topic topic = rig.leading().declare_topic("news").value();
  topic.subscribe("reader", {.queue = {.max_messages = 0}}).value();
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    (void)rig.pass_on(job);
    if (cause == "broken") throw std::runtime_error(cause);
    if (cause == "own reason") return retry(cause);
    if (cause == "send") strict.send("x").value();
    Transaction step = Transaction().erase(job).send(rig.next, "x");
    if (cause == "never fit") step.send(rig.next, "y");
    if (cause == "\"strict\"") step.send(strict, "y");
    if (cause == "subscriber") step.publish(topic, "y");
    const Error error = rig.node(0).transact(step).error();
    CHECK_THAT(error.detail, ContainsSubstring(cause));
    return retry(error.text());
  });
  rig.run_for(2s);
  CHECK(rig.jobs.statistics().value().parked == 1);
  CHECK(consumer.statistics().handled == 1);
}

TEST_CASE("a reason that only looks like back-pressure or a stop uses an attempt (S94)") {
  const std::string form = GENERATE("echo", "wording", "stop");
  CAPTURE(form);
  HeldBackStage rig;
  const Error of_another_job = rig.node(0).transact(Transaction().send(rig.next, "x")).error();
  std::optional<Consumer> consumer;
  consumer.emplace(rig.jobs, [&](const Delivery& job) {
    if (form == "echo") return retry("cannot parse: " + of_another_job.text());
    if (form == "stop") {
      consumer->stop_async(1s, [](const Result<void>&) {});
      return retry("closed: the customer has left");
    }
    (void)rig.pass_on(job);
    return retry("the handler returned status 500");
  });
  rig.run_for(2s);
  CHECK(rig.jobs.statistics().value().parked == 1);
}

TEST_CASE("a job that needs room in its own queue lets the jobs behind it make some (S94)") {
  HeldBackStage rig;
  QueueOptions options{.max_messages = 3, .overflow = Overflow::block};
  options.max_receives = 1;
  options.type = GENERATE(QueueType::standard, QueueType::fifo);
  const Queue pages = rig.create("pages", options);
  const auto group = [&](const char* id) {
    return SendOptions{.group_id = options.type == QueueType::fifo ? id : ""};
  };
  pages.send("index", group("a")).value();
  pages.send("index", group("b")).value();
  pages.send("leaf", group("c")).value();
  const Consumer consumer(pages, [&](const Delivery& page) {
    Transaction step = Transaction().erase(page);
    if (page.body() == "index") step.send(pages, "leaf", group("c")).send(pages, "leaf", group("c"));
    return rig.node(0).transact(step);
  });
  rig.run_for(30s);
  CHECK(pages.statistics().value().deleted == 7);
}

TEST_CASE("a transaction that makes its own room passes the blocked senders (S76)") {
  HeldBackStage rig;
  rig.next.send_async("blocked", {}, [](const auto&) {});
  rig.run_for(1s);
  CHECK(rig.pass_on(rig.next.receive().value().at(0)));
}

TEST_CASE("a job whose send is cancelled by a stop is released, unless it fails otherwise (S94)") {
  const std::string form = GENERATE("exception", "result", "nested", "system_error", "broken");
  CAPTURE(form);
  HeldBackStage rig;
  std::optional<Consumer> consumer;
  consumer.emplace(rig.jobs, [&](const Delivery&, const std::stop_token& stop) {
    consumer->stop_async(1s, [](const Result<void>&) {});
    auto sent = rig.next.send("new", {.stop = stop});
    CHECK(sent.error() == errc::cancelled);
    if (form == "broken") throw std::runtime_error(form);
    if (form == "exception") sent.value();
    if (form == "nested") throw_with_own_text(sent);
    if (form == "system_error") throw std::system_error(sent.error().error_code());
    return sent;
  });
  rig.run_for(5s);
  CHECK(consumer->statistics().handled == 1);
  CHECK(rig.jobs.statistics().value().ready == (form == "broken" ? 0 : 1));
}

TEST_CASE("the error of a queue that is full of parked messages says so, and what to do (S15)") {
  HeldBackStage rig;
  QueueService& service = rig.caller(GENERATE(false, true));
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
