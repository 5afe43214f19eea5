// A stop token frees a producer that waits for room (S15).

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <stop_token>
#include <utility>
#include <vector>

#include "integration/support/opened.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

TEST_CASE("a stop token ends every kind of send that waits for room, and none is stored (S15)",
          "[api][ways]") {
  Opened opened;
  const Queue jobs = opened.create("jobs", {.partitions = 1, .max_messages = 1, .overflow = Overflow::block});
  std::stop_source shutdown;
  const SendOptions stoppable{.stop = shutdown.get_token()};
  const std::vector<Message> batch{{"stopped", stoppable}};
  REQUIRE(jobs.send("first", stoppable));

  std::vector<std::future<Error>> errors;
  const auto keep_error = [&errors] {
    std::promise<Error> promise;
    errors.push_back(promise.get_future());
    return [promise = std::move(promise)](const auto& result) mutable { promise.set_value(result.error()); };
  };
  jobs.send_async("stopped", stoppable, keep_error());
  jobs.send_each_async(batch, {}, keep_error());
  jobs.request_async("stopped", {.message = stoppable}, keep_error());
  errors.push_back(std::async(std::launch::async, [&] { return jobs.send("stopped", stoppable).error(); }));
  errors.push_back(std::async(std::launch::async, [&] { return jobs.send_all(batch).error(); }));
  auto patient = soon([&] { return jobs.send("patient").error(); });
  CHECK(errors.front().wait_for(Milliseconds(100)) == std::future_status::timeout);
  shutdown.request_stop();
  for (auto& error : errors) CHECK(error.get() == errc::cancelled);

  CHECK(jobs.receive_and_delete().value().at(0).body() == "first");
  CHECK(patient.get() == errc::ok);
  CHECK(jobs.receive_and_delete().value().at(0).body() == "patient");
  CHECK(jobs.send("too late", stoppable).error() == errc::cancelled);
  CHECK(jobs.statistics().value().sent == 2);
}

TEST_CASE("a stopped batch reports the messages that were stored before the stop (S15)", "[api]") {
  OpenedNode opened;
  const Queue jobs = opened.create("jobs", {.max_messages = 1, .overflow = Overflow::block});
  std::stop_source shutdown;
  const std::vector<Message> batch{{"fits", {.stop = shutdown.get_token()}}, {"waits"}};
  auto sending = soon([&] { return jobs.send_each(batch).value(); });
  REQUIRE(eventually([&] { return jobs.statistics().value().ready == 1; }));
  shutdown.request_stop();
  const auto results = sending.get();
  CHECK(results.at(0));
  CHECK(results.at(1).error() == errc::cancelled);
}

}  // namespace peerq::test
