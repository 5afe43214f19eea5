// What went wrong: a group's bucket went on filling beyond its burst; a queue whose rate was raised let its
// receivers wait as long as under the former rate; a bucket was filled by a rate that was not in force yet,
// and was empty when a rate was set again; whether a raised burst was there at once depended on whether
// anybody had asked before. Found by random logs.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S30 a group's bucket holds at most its burst, however long nobody asks") {
  for (const auto type : {QueueType::standard, QueueType::fifo}) {
    const auto system = setting("naive").make();
    SmallLog log(*system);
    QueueOptions options;
    options.type = type;
    options.group_rate = {1000, 1};
    const QueueId queue = log.create(options);
    for (int i = 0; i < 3; ++i) log.send_to(queue, "a");
    log.pass(Milliseconds(5000), Milliseconds(0));
    CHECK(log.receive(queue, 10).grants.size() == 1);
  }
}

TEST_CASE("S9 S30 a raised rate acts at once, also for those who wait") {
  const auto system = setting("naive").make();
  SmallLog log(*system);
  QueueOptions options;
  options.rate = {1, 1};
  const QueueId queue = log.create(options);
  log.send(queue, 2);
  CHECK(log.receive(queue, 2).grants.size() == 1);
  engine::Configure configure{*system->config(queue), false};
  configure.config.version = 2;
  configure.config.options.rate = {1000, 1};
  log.run(configure);
  CHECK(system->next_due().lease <= log.now().lease + Milliseconds(1000));
}

TEST_CASE("S30 a bucket fills by the rate that is in force, not by one that is set later") {
  const auto system = setting("naive").make();
  SmallLog log(*system);
  QueueOptions options;
  options.rate = {1, 1};
  const QueueId queue = log.create(options);
  log.send(queue, 2);
  CHECK(log.receive(queue, 2).grants.size() == 1);
  log.pass(Milliseconds(2000), Milliseconds(0));
  options.rate = {1000, 1};
  log.change(queue, options);
  CHECK(log.receive(queue, 2).grants.empty());
  log.pass(Milliseconds(1000), Milliseconds(0));
  CHECK(log.receive(queue, 2).grants.size() == 1);
}

TEST_CASE("S30 a bucket has no more than the former burst when a greater one is set") {
  const bool asked = GENERATE(false, true);
  const auto system = setting("naive").make();
  SmallLog log(*system);
  QueueOptions options;
  options.rate = {1, 1};
  const QueueId queue = log.create(options);
  if (asked) log.receive(queue, 1);
  options.rate = {1, 3};
  log.change(queue, options);
  log.send(queue, 3);
  CHECK(log.receive(queue, 3).grants.size() == 1);
}

TEST_CASE("S30 the bucket of a rate that is set again is full at first") {
  const auto system = setting("naive").make();
  SmallLog log(*system);
  QueueOptions options;
  options.rate = {1, 1};
  const QueueId queue = log.create(options);
  log.send(queue, 3);
  CHECK(log.receive(queue, 3).grants.size() == 1);
  log.change(queue, {});
  log.change(queue, options);
  CHECK(log.receive(queue, 3).grants.size() == 1);
}

}  // namespace
}  // namespace peerq::model
