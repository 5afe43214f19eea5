// The log lines about messages that are given up, and what they cost.

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "sim/node_rig.hpp"

namespace peerq::test {

TEST_CASE("S125 a burst of nacks reads the queue's max_receives once, and each of them is logged") {
  constexpr std::size_t count = 50;
  NodeRig rig;
  const Queue queue = rig.create("jobs");
  queue.send_all(std::vector<Message>(count, Message{.body = "job"})).value();
  const auto deliveries = queue.receive({.max_messages = count}).value();
  REQUIRE(deliveries.size() == count);
  rig.node->update_queue("jobs", {.max_receives = 1}).value();
  rig.run_for(2s);

  const std::uint64_t before = rig.node->metrics().value().usage.requests;
  for (const Delivery& job : deliveries)
    queue.nack_async(job, {}, [](const Result<Returned>& nacked) { CHECK(nacked); });
  rig.run_for(1s);
  CHECK(rig.node->metrics().value().usage.requests - before == count + 1);
  const auto is_last_attempt = [](const std::string& line) {
    return line.contains("has used its last attempt");
  };
  CHECK(std::ranges::count_if(rig.observer()->lines(LogLevel::warning), is_last_attempt) ==
        std::ssize(deliveries));
}

TEST_CASE("S125 the log names the group that a reject or a last attempt may park") {
  NodeRig rig;
  const Queue queue = rig.create("jobs", {.type = QueueType::fifo, .max_receives = 1});
  for (const char* group : {"ann", "bob"}) queue.send("job", {.group_id = group}).value();
  queue.receive().value().at(0).reject("gone").value();
  queue.receive().value().at(0).nack({.reason = "busy"}).value();
  rig.run_for(1s);

  const auto lines = rig.observer()->lines(LogLevel::warning);
  for (const char* end : {"its group 'ann': gone", "its group 'bob': busy"})
    CHECK(std::ranges::count_if(lines, [end](const std::string& line) { return line.ends_with(end); }) == 1);
}

TEST_CASE("S125 each form of a nack or a reject logs its message once") {
  NodeRig rig;
  const Queue queue = rig.create("jobs", {.max_receives = 1});
  queue.send_all(std::vector<Message>(10)).value();
  const auto jobs = queue.receive({.max_messages = 10}).value();
  REQUIRE(jobs.size() == 10);
  jobs[0].nack({.reason = "nacked"}).value();
  queue.nack({&jobs[1], 1}, {.reason = "nacked"}).value();
  queue.nack(jobs[2].receipt(), {.reason = "nacked"}).value();
  queue.nack_async(jobs[3], {.reason = "nacked"}, {});
  queue.nack_async(std::span(&jobs[4], 1), {.reason = "nacked"}, {});
  jobs[5].reject("rejected").value();
  queue.reject({&jobs[6], 1}, "rejected").value();
  queue.reject(jobs[7].receipt(), "rejected").value();
  queue.reject_async(jobs[8], "rejected", {});
  queue.reject_async(std::span(&jobs[9], 1), "rejected", {});
  rig.run_for(1s);

  CHECK(queue.statistics().value().parked == 10);
  const auto lines = rig.observer()->lines(LogLevel::warning);
  for (std::size_t i = 0; i < jobs.size(); ++i) {
    const auto is_its_line = [&](const std::string& line) {
      return line.contains(to_string(jobs[i].id())) && line.ends_with(i < 5 ? ": nacked" : ": rejected");
    };
    CHECK(std::ranges::count_if(lines, is_its_line) == 1);
  }
}

}  // namespace peerq::test
