// Small sends without a key stay with one part of a spread queue (S84).

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

std::vector<MessageId> send_one_by_one(const Queue& queue, int count, std::size_t bytes = 1) {
  std::vector<MessageId> ids;
  for (int i = 0; i < count; ++i) ids.push_back(queue.send(std::string(bytes, 'x')).value().id);
  return ids;
}

TEST_CASE("small sends stay with the part that their peer leads, and a heavy load uses all parts (S84)") {
  const bool uses_client = GENERATE(false, true);
  CAPTURE(uses_client);
  ThreeParts rig;
  const Queue queue = rig.caller(uses_client).open_queue("q").value();
  if (uses_client) REQUIRE(queue.send("its answer names the part"));
  const ThreeParts::Logs before = rig.logs();
  CHECK(parts_among(send_one_by_one(queue, 60, 4'096)) == 1);  // almost four turns
  const std::uint32_t shard = rig.busiest_since(before);
  const auto shards = rig.status().shards;
  CHECK(std::ranges::find(shards, shard, &ShardSummary::id)->leader == rig.first + 1);

  CHECK(parts_among(send_all(queue, std::vector<Message>(16, {"x"}))) == 1);
  CHECK(parts_among(send_all(queue, std::vector<Message>(17, {"x"}))) == 2);
  CHECK(parts_among(send_all(queue, std::vector<Message>(48, {"x"}))) == 3);

  std::vector<MessageId> ids;
  std::function<void(Result<Sent>)> send_next = [&](const Result<Sent>& sent) {
    ids.push_back(sent.value().id);
    if (ids.size() <= 200) queue.send_async(std::string(16'384, 'x'), {}, send_next);
  };
  for (int i = 0; i < 32; ++i) queue.send_async(std::string(16'384, 'x'), {}, send_next);
  rig.run_for(1s);
  CHECK(ids.size() == 232);
  CHECK(parts_among(ids) == 3);
}

TEST_CASE("the sends of a queue whose limits are divided among its parts are divided too (S84)") {
  ThreeParts rig;
  Client& client = rig.add_client();
  int number = 0;
  for (const QueueOptions& options :
       {QueueOptions{.max_messages = 1'000}, QueueOptions{.max_bytes = 100'000'000},
        QueueOptions{.max_in_flight = 30},
        QueueOptions{.rate = {.per_second_thousandths = 30'000, .burst = 30}}}) {
    const std::string name = "limited" + std::to_string(++number);
    const Queue embedded = rig.create(name, spread_over(3, options));
    for (const Queue& queue : {embedded, client.open_queue(name).value()}) {
      std::map<QueueId, int> counts;
      for (const MessageId& id : send_one_by_one(queue, 90)) ++counts[id.incarnation];
      CAPTURE(name);
      CHECK(counts.size() == 3);
      for (const auto& part : counts) CHECK(part.second >= 15);  // half of an even share
    }
  }
}

TEST_CASE("a client's steered sends are stored once if it repeats them at another peer (S18, S84)") {
  ThreeParts rig;
  const Queue queue = rig.client_queue("q");
  REQUIRE(queue.send("its answer names the part"));
  std::vector<MessageId> ids = send_one_by_one(queue, 1);
  rig.run_for(100ms);
  // The other peers store the sends, but their leader never hears of that.
  for (const std::size_t other : {rig.follower, rig.third}) rig.cut(other, rig.first);
  const ThreeParts::Logs before = rig.logs();
  for (int i = 0; i < 20; ++i)
    queue.send_async("x", {}, [&ids](const Result<Sent>& sent) { ids.push_back(sent.value().id); });
  rig.run_for(20ms);
  CHECK(rig.logs() != before);
  CHECK(ids.size() == 1);
  rig.kill(rig.first);
  rig.run_for(10s);
  CHECK(ids.size() == 21);
  CHECK(parts_among(ids) == 1);
  CHECK(queue.statistics().value().sent == 22);
}

}  // namespace
}  // namespace peerq::test
