// Parked and dead-lettered messages: their ids and their retention.
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S38 S67 a dead letter is addressed by its original id, not by its dead-letter queue position") {
  SmallLog log(setting("naive").make());
  const QueueId dead = log.create({});
  const QueueId source = log.create({}, dead);
  const MessageId id = log.send(source, 1).items[0].id;
  const auto lease = log.receive(source, 1).grants.at(0).lease;
  REQUIRE(log.settle(source, engine::Verb::reject, lease).code == errc::ok);
  const MessageId nobody{dead, Sequence::make(4, 1)};
  CHECK(log.system().get(dead, id, log.now()).has_value());
  CHECK(log.system().get(dead, nobody, log.now()).error() == errc::message_not_found);

  const auto again = log.receive(dead, 1).grants.at(0).lease;
  REQUIRE(log.settle(dead, engine::Verb::reject, again).code == errc::ok);  // parked
  CHECK(log.run(engine::Kick{dead, std::span(&nobody, 1), 0}).affected() == 0);
  CHECK(log.run(engine::Kick{dead, std::span(&id, 1), 0}).affected() == 1);
}

TEST_CASE("S63 S67 a parked message that expired is not counted as kicked") {
  SmallLog log(setting("naive").make());
  QueueOptions options;
  options.retention = Milliseconds(1000);
  const QueueId queue = log.create(options);
  const MessageId id = log.send(queue, 1).items[0].id;
  const auto lease = log.receive(queue, 1).grants.at(0).lease;
  log.pass(Milliseconds(0), Milliseconds(2000));

  engine::SettleItem reject;
  reject.lease = lease;
  std::vector<engine::Command> commands(2);
  commands[0].body = engine::Settle{queue, engine::Verb::reject, std::span(&reject, 1)};
  commands[1].body = engine::Kick{queue, std::span(&id, 1), 0};
  const auto effects = log.apply(std::move(commands));
  CHECK(effects.replies[0].items.at(0).code == errc::ok);
  CHECK(effects.replies[1].affected() == 0);
  CHECK(log.system().facts(queue, log.now())->counters.expired == 1);
}

TEST_CASE("S63 S73 a message whose redrive failed expires by its own age") {
  SmallLog log(setting("naive").make());
  const QueueId elsewhere(4711);
  QueueOptions options;
  options.retention = Milliseconds(10'000);
  const QueueId dead = log.create(options);
  engine::NoteRow note;
  note.source = note.origin = elsewhere;
  std::string encoded;
  engine::encode_row(note, encoded);
  engine::Arrive arrive;
  arrive.queue = dead;
  arrive.id = {elsewhere, Sequence::make(4, 1)};
  arrive.from = elsewhere;
  arrive.transfer = 1;
  arrive.payload = as_bytes("body");
  arrive.counted_bytes = 4;
  arrive.note = as_bytes(encoded);
  log.run(arrive);
  log.run(engine::StartRedrive{.queue = dead});
  log.run(engine::Tick{});
  const auto moving = log.system().moving(dead, 1);
  REQUIRE(moving.size() == 1);
  log.pass(Milliseconds(0), Milliseconds(5'000));
  log.send(dead, 1);
  log.run(engine::Moved{dead, elsewhere, moving[0].key.transfer, errc::queue_deleted});
  log.pass(Milliseconds(0), Milliseconds(5'000));
  log.run(engine::Tick{});
  CHECK(log.system().facts(dead, log.now())->counters.expired == 1);
  CHECK(log.system().facts(dead, log.now())->counters.ready == 1);
}

}  // namespace
}  // namespace peerq::model
