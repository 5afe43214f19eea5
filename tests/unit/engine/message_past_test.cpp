// Imported messages, which arrive with what happened to them before the export.
#include "peerq/engine/rows/message_past.hpp"

#include <span>
#include <string>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

MessageId send_with_past(Shard& shard, QueueId queue, const engine::MessagePast& past) {
  std::string bytes;
  encode_row(past, bytes);
  SendItem item = shard.item("imported");
  item.past = as_bytes(bytes);
  const ItemReply reply = shard.send_batch(queue, {item}).items.at(0);
  REQUIRE(reply.code == errc::ok);
  return reply.id;
}

TEST_CASE(
    "imported past: the receive count continues, and the send time is kept unless it is in the future") {
  OneQueue shard;
  engine::MessagePast past;
  past.first_sent = WallTime{shard.now.wall.ms - 60'000};
  past.receive_count = 2;
  past.note.last_error = "bad";
  send_with_past(shard, shard.queue, past);
  const Grant grant = shard.receive_one(shard.queue);
  CHECK(grant.receive_count == 3);
  CHECK(grant.lease.attempt == 3);
  CHECK(grant.first_sent.ms == past.first_sent.ms);
  CHECK(note_of(grant).last_error == "bad");

  past.first_sent = WallTime{shard.now.wall.ms + 60'000};
  send_with_past(shard, shard.queue, past);
  CHECK(shard.receive_one(shard.queue).first_sent.ms == shard.now.wall.ms);
}

TEST_CASE("imported past: a parked message waits for a kick, and holds up no other") {
  OneQueue shard;
  engine::MessagePast past;
  past.parked = true;
  shard.send("before");
  const MessageId id = send_with_past(shard, shard.queue, past);
  shard.send("after");
  shard.restart();
  CHECK(shard.counters(shard.queue).parked == 1);
  CHECK(bodies(shard.receive(shard.queue, 10)) == std::vector<std::string>{"before", "after"});
  CHECK(shard.apply(Kick{shard.queue, std::span(&id, 1), 0}).affected() == 1);
  CHECK(body_of(shard.receive_one(shard.queue)) == "imported");
}

TEST_CASE("imported past: a redrive returns a dead letter to its source, and leaves other messages") {
  WithDeadLetter shard;
  engine::MessagePast past;
  past.note.source = shard.queue;
  past.note.source_name = shard.config.name;
  send_with_past(shard, shard.dead, past);
  past.dead_lettered = true;
  const MessageId id = send_with_past(shard, shard.dead, past);
  StartRedrive redrive;
  redrive.queue = shard.dead;
  REQUIRE(shard.apply(redrive).code == errc::ok);
  shard.tick();
  CHECK(shard.counters(shard.dead).ready == 1);
  CHECK(shard.receive_one(shard.queue).id == id);
}

TEST_CASE("imported past: a malformed one is refused") {
  OneQueue shard;
  SendItem item = shard.item("imported");
  item.past = as_bytes("x");
  CHECK(shard.send_batch(shard.queue, {item}).items.at(0).code == errc::invalid_argument);
  CHECK(shard.counters(shard.queue).ready == 0);
}

}  // namespace
}  // namespace peerq::test
