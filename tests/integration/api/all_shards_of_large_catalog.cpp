// Several shards and callers look queues up in a large catalog, while its own strand changes and scans it.

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <string>
#include <vector>

#include "peerq/node.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Rejects a message in every `step`th queue from `first`, and deletes that queue and its dead-letter queue.
/// Returns how many dead letters arrived.
std::size_t use_and_delete_pairs(Node& node, std::size_t first, std::size_t step, std::size_t count) {
  std::size_t arrived = 0;
  for (std::size_t i = first; i < count; i += step) {
    const std::string source = "source" + std::to_string(i);
    const std::string target = "target" + std::to_string(i);
    const Queue queue = node.open_queue(source).value();
    queue.send("one").value();
    queue.reject(queue.receive().value().at(0).receipt()).value();
    arrived += node.open_queue(target).value().receive({.wait = wait_limit}).value().size();
    node.delete_queue(source).value();
    node.delete_queue(target).value();
  }
  return arrived;
}

TEST_CASE("api large catalog: threads use and delete queues that the node has not read yet", "[api]") {
  constexpr std::size_t pairs = 140;
  constexpr std::size_t threads = 4;
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  {
    Node node = Node::open(options).value();
    for (std::size_t i = 0; i < pairs; ++i) {
      const std::string target = "target" + std::to_string(i);
      REQUIRE(node.create_queue(target));
      REQUIRE(node.create_queue("source" + std::to_string(i),
                                {.durability = Durability::memory, .dead_letter_queue = target}));
    }
  }
  Node node = Node::open(options).value();
  std::vector<std::future<std::size_t>> running(threads);
  for (std::size_t first = 0; first < threads; ++first)
    running[first] = std::async(std::launch::async,
                                [&node, first] { return use_and_delete_pairs(node, first, threads, pairs); });
  for (auto& thread : running) CHECK(thread.get() == pairs / threads);
  CHECK(node.metrics().value().totals.queues == 0);
}

}  // namespace
}  // namespace peerq::test
