// What went wrong: peek did not show a message that came back to its group. Found by hand.
#include <catch2/catch_test_macros.hpp>
#include <vector>

#include "harness/model/small_log.hpp"
#include "harness/model/systems.hpp"

namespace peerq::model {
namespace {

TEST_CASE("S28 peek shows the messages of a group in the order of their sends, also those that came back") {
  const auto system = setting("naive").make();
  SmallLog log(*system);
  const QueueId queue = log.create({});
  for (int i = 0; i < 3; ++i) log.send_to(queue, "group");
  log.settle(queue, engine::Verb::nack, log.receive(queue, 1).grants.at(0).lease, 0);
  engine::PageRequest request;
  request.queue = queue;
  request.deliverable_only = true;
  const auto page = system->page(request, log.now()).value();
  std::vector<std::uint64_t> shown;
  for (const auto& message : page.messages) shown.push_back(message.sequence.number());
  CHECK(shown == std::vector<std::uint64_t>{1, 2, 3});
}

}  // namespace
}  // namespace peerq::model
