// A consumer deletes a message only if its handler succeeded.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <exception>
#include <expected>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

/// Runs `handler` on one message of a new queue, and stops the consumer after the first attempt.
template <class F>
Queue after_one_attempt(Opened& opened, QueueOptions options, F handler) {
  const std::size_t queues = opened.node.list_queues().value().size();
  options.retry.base = 1h;
  auto queue = opened.create("jobs" + std::to_string(queues), options);
  REQUIRE(queue.send("job"));
  Consumer consumer(queue, [&](const Delivery& delivery) { return handler(queue, delivery); });
  REQUIRE(eventually([&] { return consumer.statistics().handled >= 1; }));
  consumer.stop();
  return queue;
}

/// "deleted", or the reason with which a handler that calls `result` leaves its message to be retried.
template <class F>
std::string fate_after(Opened& opened, F result) {
  const auto queue = after_one_attempt(opened, {}, [&](const Queue&, const Delivery&) { return result(); });
  if (queue.statistics().value().deleted == 1) return "deleted";
  return queue.list({.status = MessageStatus::delayed}).value().messages.at(0).failure.last_error;
}

using OwnCall = std::function<void(const Queue&, const Delivery&)>;

TEST_CASE("a handler's own nack stands, however it is made", "[api][consumer][ways]") {
  const NackOptions later{.delay = 60s};
  const auto ignore = [](const auto&) {};
  const std::map<std::string, OwnCall> calls{
      {"delivery", [&](const Queue&, const Delivery& d) { (void)d.nack(later); }},
      {"batch", [&](const Queue& q, const Delivery& d) { (void)q.nack(std::span(&d, 1), later); }},
      {"receipt", [&](const Queue& q, const Delivery& d) { (void)q.nack(d.receipt(), later); }},
      {"async", [&](const Queue& q, const Delivery& d) { q.nack_async(d, later, ignore); }},
      {"async batch",
       [&](const Queue& q, const Delivery& d) { q.nack_async(std::span(&d, 1), later, ignore); }},
      {"refused by receipt",
       [&](const Queue& q, const Delivery& d) { (void)q.nack(d.receipt(), {.delay = -1s}); }},
      {"refused", [&](const Queue&, const Delivery& d) { (void)d.nack({.delay = -1s}); }}};
  Opened opened;
  for (const auto& entry : calls) {
    INFO(entry.first);
    const auto then_done = [&](const Queue& q, const Delivery& d) {
      entry.second(q, d);
      return done;
    };
    for (const auto& queue :
         {after_one_attempt(opened, {}, entry.second), after_one_attempt(opened, {}, then_done)}) {
      CHECK(queue.statistics().value().deleted == 0);
      CHECK(queue.statistics().value().delayed == 1);
    }
  }
}

TEST_CASE("a handler's own release, reject or extend(0) stands", "[api][consumer][ways]") {
  // Paused, so that the message is not delivered again.
  const std::map<std::string, OwnCall> calls{
      {"release",
       [](const Queue& q, const Delivery& d) {
         (void)q.pause();
         (void)d.release();
       }},
      {"extend",
       [](const Queue& q, const Delivery& d) {
         (void)q.pause();
         (void)d.extend(0ms);
       }},
      {"reject", [](const Queue&, const Delivery& d) { (void)d.reject("no"); }},
      {"receipt", [](const Queue& q, const Delivery& d) { (void)q.reject(d.receipt(), "no"); }}};
  Opened opened;
  for (const auto& [name, call] : calls) {
    INFO(name);
    const auto statistics = after_one_attempt(opened, {}, call).statistics().value();
    CHECK(statistics.deleted == 0);
    CHECK((name == "release" || name == "extend" ? statistics.ready : statistics.parked) == 1);
  }
}

TEST_CASE("reading the receipt or extending the lease does not keep a message", "[api][consumer][ways]") {
  Opened opened;
  const auto handler = [](const Queue& q, const Delivery& d) {
    (void)q.extend(d.receipt(), 1min);
    (void)d.extend(1min);
  };
  CHECK(after_one_attempt(opened, {}, handler).statistics().value().deleted == 1);
}

TEST_CASE("a handler that read the receipt and outlived its lease still deletes its message (S32)",
          "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs", {.visibility_timeout = 100ms});
  REQUIRE(queue.send("job"));
  const auto handler = [&](const Delivery& delivery) {
    (void)queue.pause();  // so that the message is not delivered again
    const bool has_receipt = !delivery.receipt().empty();
    return has_receipt && eventually([&] { return queue.statistics().value().ready == 1; });
  };
  Consumer consumer(queue, {.extend = false}, handler);
  CHECK(eventually([&] { return queue.statistics().value().deleted == 1; }));
}

TEST_CASE("a handler's failed transaction keeps the message unless it returns done",
          "[api][consumer][ways][not_spread]") {
  Opened opened;
  auto full = opened.create("full", {.max_messages = 1});
  const auto forward = [&](const Queue&, const Delivery& delivery) {
    Transaction transaction;
    transaction.erase(delivery);
    transaction.send(full, "result");
    (void)opened.node.transact(transaction);
  };
  CHECK(after_one_attempt(opened, {}, forward).statistics().value().deleted == 1);
  CHECK(after_one_attempt(opened, {}, forward).statistics().value().delayed == 1);
  const auto then_done = [&](const Queue& q, const Delivery& d) {
    forward(q, d);
    return done;
  };
  CHECK(after_one_attempt(opened, {}, then_done).statistics().value().deleted == 1);
}

TEST_CASE("a handler's own nack keeps the order of a FIFO group (S44)", "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("line", {.type = QueueType::fifo});
  for (const char* body : {"1", "2", "3", "4"}) REQUIRE(queue.send(body, {.group_id = "g"}));
  std::string order;
  std::atomic<int> errors = 0;
  Consumer consumer(queue, {.prefetch = 8, .on_error = [&](const Error&) { ++errors; }},
                    [&](const Delivery& d) {
                      order += d.body();
                      if (d.receive_count() > 1) return;
                      if (d.body() == "2") (void)d.nack({.delay = 20ms});
                      if (d.body() == "3") (void)queue.nack(d.receipt(), {.delay = 20ms});
                    });
  REQUIRE(eventually([&] { return queue.statistics().value().deleted == 4; }));
  consumer.stop();
  CHECK(order == "122334");
  CHECK(errors == 0);
}

struct HandlerStatus {
  bool good = false;
  bool ok() const { return good; }
};

TEST_CASE("a return value that means failure is a retry", "[api][consumer]") {
  Opened opened;
  const Error full(errc::queue_full, "results");
  const auto refused = std::make_error_code(std::errc::connection_refused);
  CHECK(fate_after(opened, [] { return false; }) == "the handler returned false");
  CHECK(fate_after(opened, [&] { return Result<void>(full); }) == full.text());
  CHECK(fate_after(opened, [&] { return Result<Sent>(full); }) == full.text());
  CHECK(fate_after(opened, [] { return Result<Outcome>(retry("inner")); }) == "inner");
  CHECK(fate_after(opened, [&] { return Error(full); }) == full.text());
  CHECK(fate_after(opened, [] { return errc::timeout; }) == Error(errc::timeout).text());
  CHECK(fate_after(opened, [&] { return refused; }) == refused.message());
  CHECK(fate_after(opened, [] { return std::errc::connection_refused; }) == refused.message());
  CHECK(fate_after(opened, [&] { return std::optional(full); }) == full.text());
  CHECK(fate_after(opened, [] { return std::optional<int>(); }) == "the handler returned no value");
  CHECK(fate_after(opened, [] { return std::make_exception_ptr(std::runtime_error("held")); }) == "held");
  CHECK(fate_after(opened, [] { return Outcome::Kind::retry; }).empty());
  CHECK(fate_after(opened, [] { return HandlerStatus{false}; }) ==
        "the handler returned a status that is not ok");
  using Batch = std::vector<Result<Sent>>;
  CHECK(fate_after(opened, [&] { return Result<Batch>(Batch{Sent{}, full}); }) == full.text());
  CHECK(fate_after(opened, [] { return std::async(std::launch::deferred, [] { return retry("late"); }); }) ==
        "late");
  CHECK(fate_after(opened, [] { return std::async([] { throw std::runtime_error("thrown"); }); }) ==
        "thrown");
}

TEST_CASE("a returned exception is a retry, and keeps its reason", "[api][consumer]") {
  Opened opened;
  const std::runtime_error down("down");
  const auto fate_of = [&opened](const auto& value) { return fate_after(opened, [&] { return value; }); };
  CHECK(fate_of(std::optional(down)) == "down");
  CHECK(fate_of(std::optional<std::runtime_error>()) == "deleted");
  CHECK(fate_of(Result<std::optional<std::runtime_error>>(std::optional(down))) == "down");
  CHECK(fate_of(std::expected<int, std::runtime_error>(std::unexpect, down)) == "down");
  CHECK(fate_of(std::expected<int, std::runtime_error>(7)) == "deleted");
  using Caught = std::expected<void, std::exception_ptr>;
  CHECK(fate_of(Caught(std::unexpect, std::make_exception_ptr(down))) == "down");
  CHECK(fate_of(Caught(std::unexpect)) == "the handler returned an error");
  CHECK(fate_of(Caught()) == "deleted");
  using Shared = std::expected<void, std::shared_ptr<std::exception>>;
  CHECK(fate_of(Shared(std::unexpect, std::make_shared<std::runtime_error>(down))) == "down");
}

struct GrpcStatus : HandlerStatus {
  std::string text;
  std::string error_message() const { return text; }
};
struct AbseilStatus : HandlerStatus {
  std::string_view message() const { return "not found"; }
};
struct AbseilStatusOr : HandlerStatus {
  AbseilStatus status() const { return {}; }
  int value() const { return 0; }
};
struct LevelDbStatus : HandlerStatus {
  std::string ToString() const { return "IO error"; }  // NOLINT(readability-identifier-naming): LevelDB's
};
struct UnexpectedStatus {
  bool has_value() const { return false; }
  int value() const { return 0; }
  GrpcStatus error() const { return {{}, "unavailable"}; }
};

TEST_CASE("a failed status keeps its message", "[api][consumer]") {
  Opened opened;
  const auto late = [] { return GrpcStatus{{}, "deadline exceeded"}; };
  CHECK(fate_after(opened, late) == "deadline exceeded");
  CHECK(fate_after(opened, [&] { return std::async(late); }) == "deadline exceeded");
  CHECK(fate_after(opened, [&] { return Result<GrpcStatus>(late()); }) == "deadline exceeded");
  CHECK(fate_after(opened, [] { return AbseilStatus(); }) == "not found");
  CHECK(fate_after(opened, [] { return AbseilStatusOr(); }) == "not found");
  CHECK(fate_after(opened, [] { return LevelDbStatus(); }) == "IO error");
  CHECK(fate_after(opened, [] { return UnexpectedStatus(); }) == "unavailable");
  CHECK(fate_after(opened, [] { return GrpcStatus(); }) == "the handler returned a status that is not ok");
  CHECK(fate_after(opened, [] { return GrpcStatus{{true}, "fine"}; }) == "deleted");
}

TEST_CASE("a return value that means success, or nothing, deletes the message", "[api][consumer]") {
  Opened opened;
  CHECK(fate_after(opened, [] { return true; }) == "deleted");
  CHECK(fate_after(opened, [] { return Result<void>(); }) == "deleted");
  CHECK(fate_after(opened, [] { return Result<Sent>(Sent{}); }) == "deleted");
  CHECK(fate_after(opened, [] { return Error(); }) == "deleted");
  CHECK(fate_after(opened, [] { return std::error_code(); }) == "deleted");
  CHECK(fate_after(opened, [] { return std::optional<Error>(); }) == "deleted");
  CHECK(fate_after(opened, [] { return HandlerStatus{true}; }) == "deleted");
  CHECK(fate_after(opened, [] { return Result<int>(7); }) == "deleted");
  CHECK(fate_after(opened, [] { return std::optional<std::string>("text"); }) == "deleted");
  CHECK(fate_after(opened, [] { return std::async([] {}); }) == "deleted");
}

TEST_CASE("a typed handler's failure value is a retry", "[api][typed]") {
  Opened opened;
  const TypedQueue<std::string, StringCodec> names(opened.create("names", {.retry = {.base = 1h}}));
  for (const char* name : {"good", "bad"}) REQUIRE(names.send(name));
  const auto consumer = names.consume({}, [](const std::string& name) { return name == "good"; });
  CHECK(eventually([&] {
    const auto statistics = names.queue().statistics().value();
    return statistics.deleted == 1 && statistics.delayed == 1;
  }));
}

TEST_CASE("a handler that returns nothing after its token was stopped keeps its message",
          "[api][consumer][ways]") {
  Opened opened;
  auto queue = opened.create("jobs");
  REQUIRE(queue.send("job"));
  std::atomic<bool> begun = false;
  {
    const Consumer consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
      begun = true;
      await_stop(stop);
    });
    REQUIRE(eventually([&] { return begun.load(); }));
  }
  const auto again = queue.receive().value();
  REQUIRE(again.size() == 1);
  CHECK(again.front().receive_count() == 1);
}

/// Runs the consumer that `consume` starts until its handler has called `work`, and then stops it.
/// Returns how many attempts the queue's message has used.
template <class Consume>
std::uint32_t attempts_after_stop(Consume consume) {
  Opened opened;
  const Queue queue = opened.create("jobs", {.retry = {.base = 10ms}});
  REQUIRE(queue.send("job"));
  std::atomic<bool> has_begun = false;
  const auto work = [&has_begun](const std::stop_token& stop) {
    has_begun = true;
    await_stop(stop);
  };
  Consumer consumer = consume(queue, work);
  REQUIRE(eventually([&] { return has_begun.load(); }));
  consumer.stop(0ms);
  return await_delivery(queue).receive_count() - 1;
}

template <class R>
std::uint32_t attempts_after_stop_with(const R& result) {
  return attempts_after_stop([&result](const Queue& queue, const auto& work) {
    return Consumer(queue, [&](const Delivery&, const std::stop_token& stop) {
      work(stop);
      return result;
    });
  });
}

TEST_CASE("a failure without a reason uses no attempt after the consumer has stopped the token (S94)",
          "[api][consumer]") {
  CHECK(attempts_after_stop_with(false) == 0);
  CHECK(attempts_after_stop_with(std::optional<int>()) == 0);
  CHECK(attempts_after_stop_with(HandlerStatus{false}) == 0);
  CHECK(attempts_after_stop_with(retry()) == 1);
  CHECK(attempts_after_stop_with(Error(errc::timeout)) == 1);
}

TEST_CASE("a failure counts if a stopping consumer has not stopped the token (S94)", "[api][consumer]") {
  Opened opened;
  const Queue queue = opened.create("jobs", {.retry = {.base = 10ms}});
  REQUIRE(queue.send("job"));
  std::atomic<bool> has_begun = false;
  std::atomic<bool> is_stopping = false;
  Consumer consumer(queue, [&](const Delivery&, const std::stop_token&) {
    has_begun = true;
    return !eventually([&] { return is_stopping.load(); });
  });
  REQUIRE(eventually([&] { return has_begun.load(); }));
  consumer.stop_async(1h, {});
  is_stopping = true;
  CHECK(await_delivery(queue).receive_count() == 2);
}

TEST_CASE("a typed handler can take a value and a stop token", "[api][typed]") {
  using Names = TypedQueue<std::string, StringCodec>;
  CHECK(attempts_after_stop([](const Queue& queue, const auto& work) {
          return Names(queue).consume([&](const std::string& name, const std::stop_token& stop) {
            work(stop);
            return name != "job";
          });
        }) == 0);

  // A generic handler still gets the delivery, and is not compiled for a token.
  Opened opened;
  const Names names(opened.create("names"));
  REQUIRE(names.send("name"));
  auto consumer = names.consume([](const auto& name, const auto& from) { return from.body() == name; });
  CHECK(consumer.drain({.timeout = wait_limit}));
}

}  // namespace
}  // namespace peerq::test
