// The order in which the engine checks a command: arguments, queue, size, receipt (S60).
#include <catch2/catch_test_macros.hpp>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S60 arguments are checked before the queue's incarnation") {
  SmallLog log(setting("naive").make());
  const QueueId nobodys(999);
  CHECK(log.send(nobodys, 0).code == errc::invalid_argument);
  CHECK(log.receive(nobodys, 0).code == errc::invalid_argument);
  CHECK(log.run(engine::Settle{nobodys, engine::Verb::erase, {}}).code == errc::invalid_argument);
}

TEST_CASE("S60 arguments are checked before the size") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.max_message_size = 1;
  const QueueId queue = log.create(options);
  CHECK(log.send(queue, 1).items.at(0).code == errc::message_too_large);
  CHECK(log.send(queue, 1, {}, limits::expiry_max.count() + 1).items.at(0).code == errc::invalid_argument);
}

TEST_CASE("S60 arguments are checked before the receipt") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  const engine::LeaseRef never{Sequence::make(4, 7), 1};
  CHECK(log.settle(queue, engine::Verb::extend, never, -1).code == errc::invalid_argument);
  CHECK(log.settle(queue, engine::Verb::nack, never, -2).code == errc::invalid_argument);
  CHECK(log.settle(queue, engine::Verb::nack, never, 0).code == errc::invalid_receipt);
}

constexpr QueueId missing(999);

TEST_CASE("S60 a transaction's queues are checked before its receipts") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  log.send(queue, 1);
  engine::SettleItem erase;
  erase.lease = {Sequence::make(4, 1), 7};  // never issued
  const std::vector<engine::SendItem> one{SmallLog::item()};
  const std::vector<engine::Transact::Part> parts{{queue, std::span(&erase, 1), {}}, {missing, {}, one}};
  CHECK(log.run(engine::Transact{parts}).code == errc::queue_not_found);
}

TEST_CASE("S60 a transaction's arguments are checked before its queues and receipts") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  log.send(queue, 1);
  CHECK(log.run(engine::Transact{std::vector<engine::Transact::Part>{{missing, {}, {}}}}).code ==
        errc::invalid_argument);
  engine::SettleItem erase;
  erase.lease = {Sequence::make(4, 1), 7};
  const std::vector<engine::SettleItem> twice{erase, erase};
  CHECK(log.run(engine::Transact{std::vector<engine::Transact::Part>{{queue, twice, {}}}}).code ==
        errc::invalid_argument);
}

TEST_CASE("S60 the weights of a receive from several queues are checked before the queues") {
  SmallLog log(setting("naive").make());
  const QueueId queue = log.create({});
  engine::ReceiveSeveral several;
  const std::vector<engine::WeightedQueue> queues{{missing, 1}, {queue, limits::receive_weight_max + 1}};
  several.queues = queues;
  CHECK(log.run(several).code == errc::invalid_argument);
}

}  // namespace
}  // namespace peerq::model
