// The partition of a message (S80).

#include "peerq/engine/commands/partition.hpp"

#include <catch2/catch_test_macros.hpp>
#include <set>
#include <string>
#include <string_view>

namespace peerq::test {
namespace {

std::optional<std::uint32_t> partition(std::string_view group, std::string_view id,
                                       std::uint32_t partitions) {
  engine::SendItem item;
  item.group_id = as_bytes(group);
  item.deduplication_id = as_bytes(id);
  engine::QueueConfig queue;
  queue.options.partitions = partitions;
  return engine::partition_of(queue, item);
}

TEST_CASE("S80 the partition of a message is that of its group, else of its deduplication id, else any") {
  CHECK(partition("a", "1", 64) == partition("a", "2", 64));
  CHECK(partition("a", "1", 64) == partition("", "a", 64));
  CHECK_FALSE(partition("", "", 64).has_value());
  std::set<std::uint32_t> used;
  for (int i = 0; i < 1'000; ++i) used.insert(partition(std::to_string(i), "", 64).value());
  CHECK(used.size() == 64);
}

TEST_CASE("S80 the partition of a message is the same in every version and on every platform") {
  CHECK(engine::partition_hash(as_bytes(std::string_view("a"))) == 0x5f29'c2aa'dd9b'8527);
  CHECK(engine::partition_hash(as_bytes(std::string_view("customer 17"))) == 0xe2ed'acb2'bff9'a8f9);
  CHECK(partition("customer 17", "", 64) == 57U);
}

}  // namespace
}  // namespace peerq::test
