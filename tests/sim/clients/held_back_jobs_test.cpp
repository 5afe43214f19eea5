// Jobs whose transaction is refused or that a stop ends (S94), jobs that settle their own message, and the
// errors of full queues.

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
  if (form == "text")
    return {rig.jobs, [&](const Delivery& job) { return rig.pass_on(job) ? done : retry("my own words"); }};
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

TEST_CASE("a full queue excuses neither a nack, a reject or a lost lease, nor a later refusal (S94)") {
  const std::string cause = GENERATE("nack", "bad nack", "reject", "lost", "\"strict\"", "subscriber");
  CAPTURE(cause);
  HeldBackStage rig;
  const Queue strict = rig.create("strict", {.max_messages = 0});
  const Topic topic = rig.leading().declare_topic("news").value();
  topic.subscribe("reader", {.queue = {.max_messages = 0}}).value();
  const ConsumerOptions options{.visibility_timeout = 1s, .extend = false};
  const Consumer consumer(rig.jobs, options, [&](const Delivery& job, const std::stop_token& stop) {
    const bool waits = cause == "lost";
    (void)rig.node(0).transact(Transaction().erase(job).send(rig.next, "x"),
                               {.wait_for_room = waits, .stop = stop});
    if (cause == "reject") return reject(cause);
    if (cause == "nack") CHECK(job.nack());
    if (cause == "bad nack") CHECK(!job.nack({.delay = -1s}));
    if (cause == "lost" || cause.ends_with("nack")) return retry();
    Transaction step = Transaction().erase(job).send(rig.next, "x");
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
  const std::string form = GENERATE("echo", "stop");
  CAPTURE(form);
  HeldBackStage rig;
  const Error of_another_job = rig.node(0).transact(Transaction().send(rig.next, "x")).error();
  std::optional<Consumer> consumer;
  consumer.emplace(rig.jobs, [&](const Delivery&) {
    if (form == "echo") return retry("cannot parse: " + of_another_job.text());
    consumer->stop_async(1s, [](const Result<void>&) {});
    return retry("closed: the customer has left");
  });
  rig.run_for(2s);
  CHECK(rig.jobs.statistics().value().parked == 1);
}

TEST_CASE("a job whose transaction is too large is rejected with that reason, unless it recovers (S94)") {
  const auto [outputs, size, reason] =
      GENERATE(table<std::size_t, std::size_t, std::string>({{3, 1, "`max_messages` is 2"},
                                                             {2, 900, "`max_bytes` is"},
                                                             {1, 1'100, "message_too_large"},
                                                             {1'000, 1, "batch_too_large"}}));
  const std::string form = GENERATE("void", "own words", "client", "recovers");
  CAPTURE(reason, form);
  SimRig rig({.peers = 1, .full_stack = true});
  QueueService& service = rig.caller(form == "client");
  const Queue jobs = service.create_queue("jobs").value();
  QueueOptions small{.max_messages = 2, .max_bytes = 1'500, .overflow = Overflow::block};
  small.max_message_size = 1'024;
  const Queue next = service.create_queue("next", small).value();
  const MessageId id = jobs.send("job").value().id;
  const Consumer consumer(jobs, [&](const Delivery& job) {
    Transaction step = Transaction().erase(job);
    for (std::size_t i = 0; i < outputs; ++i) step.send(next, std::string(size, 'x'));
    CHECK(!service.transact(step, {.wait_for_room = true}));
    if (form == "recovers") service.transact(Transaction().erase(job).send(next, "x")).value();
    if (form == "own words" || form == "client") throw std::runtime_error(form);
  });
  rig.run_for(3s);
  CHECK(consumer.statistics().handled == 1);
  CHECK(consumer.statistics().failed == (form == "recovers" ? 0 : 1));
  REQUIRE(jobs.statistics().value().parked == (form == "recovers" ? 0 : 1));
  if (form != "recovers") CHECK_THAT(jobs.get(id).value().failure.last_error, ContainsSubstring(reason));
}

TEST_CASE("a job is rejected if it publishes more than a subscriber can ever hold (S94)") {
  const std::string second = GENERATE("wanted", "other");
  SimRig rig({.peers = 1, .full_stack = true});
  const Queue jobs = rig.create("publishers");
  const Topic topic = rig.leading().declare_topic("news").value();
  topic.subscribe("reader", {.subjects = {"wanted"}, .queue = {.max_messages = 1}}).value();
  topic.publish("old", {.subject = "wanted"}).value();
  jobs.send("job").value();
  const Consumer consumer(jobs, [&](const Delivery& job) {
    return rig.node(0).transact(Transaction()
                                    .erase(job)
                                    .publish(topic, "1", {.subject = "wanted"})
                                    .publish(topic, "2", {.subject = second}));
  });
  rig.run_for(500ms);
  CHECK(jobs.statistics().value().parked == (second == "wanted" ? 1 : 0));
}

TEST_CASE("a transaction that is too large parks only the handler's job among its deletes (S94)") {
  HeldBackStage rig;
  const Queue state = rig.create("state");
  state.send("0").value();
  const Consumer consumer(rig.jobs, [&](const Delivery& job) {
    const Delivery held = state.receive().value().at(0);
    const auto sent =
        rig.node(0).transact(Transaction().erase(held).erase(job).send(rig.next, "x").send(rig.next, "y"));
    held.release().value();
    return sent;
  });
  rig.run_for(1s);
  CHECK(rig.jobs.statistics().value().parked == 1);
  CHECK(state.statistics().value().ready == 1);
}

void settle_own_job(HeldBackStage& rig, const Queue& queue, const Delivery& job, std::string_view form) {
  if (form == "transact") rig.node(0).transact(Transaction().erase(job)).value();
  if (form == "erase") job.erase().value();
  if (form == "done") job.done("result").value();
  if (form == "reject") job.reject("broken").value();
  if (form == "nack") job.nack({.delay = 1h}).value();
  if (form == "release") job.release_in(1h).value();
  if (form == "receipt") queue.erase(job.receipt()).value();
  if (form == "batch") queue.erase(std::vector{job}).value();
  if (form == "async") queue.erase_async(job, {}, RunOn::any_thread);
  if (form == "receipts") queue.erase_receipts_async(std::vector{job.receipt()}, {}, RunOn::any_thread);
  rig.run_for(100ms);
}

TEST_CASE("a consumer makes no call for a message that its handler has settled (S94)") {
  const std::string form = GENERATE("transact", "erase", "done", "reject", "nack", "release", "receipt",
                                    "batch", "async", "receipts");
  CAPTURE(form);
  HeldBackStage rig;
  const Queue queue = rig.create("q");
  queue.send("job").value();
  const auto commits = [&rig] { return rig.observer(0).counter("log.commits"); };
  std::uint64_t settled_at = 0;
  const Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery& job) {
    settle_own_job(rig, queue, job, form);
    settled_at = commits();
  });
  rig.run_for(500ms);
  REQUIRE(consumer.statistics().handled == 1);
  CHECK(commits() == settled_at);
}

TEST_CASE("a consumer deletes a job whose handler only got the result of an earlier request (S18, S94)") {
  const bool transacts = GENERATE(false, true);
  HeldBackStage rig;
  const Queue queue = rig.create("q");
  for (int copy = 0; copy < 2; ++copy) queue.send("order 7").value();
  const Session session = rig.node(0).open_session().value();
  const Consumer consumer(queue, [&](const Delivery& job) {
    if (transacts) rig.node(0).transact(Transaction().erase(job), {.request = session.request(7)}).value();
    if (!transacts) queue.in(session.request(7)).erase(job.receipt()).value();
    return done;
  });
  rig.run_for(500ms);
  CHECK(queue.statistics().value().deleted == 2);
}

TEST_CASE("the rest of a FIFO group runs only if the handler's own settlements leave it leased (S44)") {
  const std::string form = GENERATE("transact", "erase", "reject", "nack", "nack and erase");
  CAPTURE(form);
  HeldBackStage rig;
  const Queue queue = rig.create("q", {.type = QueueType::fifo});
  for (const char* body : {"1", "2", "3"}) queue.send(body, {.group_id = "g"}).value();
  std::string started;
  const Consumer consumer(queue, {.prefetch = 3}, [&](const Delivery& job) {
    started += job.body();
    if (job.body() != "1") return;
    queue.pause().value();  // Only the messages that are still leased can run now.
    settle_own_job(rig, queue, job, form == "nack and erase" ? "nack" : form);
    if (form == "nack and erase") job.erase().value();
  });
  rig.run_for(1s);
  CHECK(started == (form == "transact" || form == "erase" ? "123" : "1"));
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
