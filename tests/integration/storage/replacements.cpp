// Replacing the message of one id again and again leaves nothing behind (S97).

#include <malloc.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "harness/storage/disk_usage.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::replacements {
namespace {

using namespace std::chrono_literals;

struct Peaks {
  std::uint64_t disk = 0;
  std::uint64_t heap = 0;
};

/// The log and the memory fill up between checkpoints, so it compares the peaks of the two halves of the run.
/// `folder` is the part of the data directory to measure.
void check_level(std::size_t count, const std::string& folder) {
  constexpr std::size_t body_size = 1024;
  const Milliseconds window = GENERATE(0ms, 3'600'000ms);  // in the holder's place, and at the back
  const TemporaryDirectory directory;
  const std::string data = directory.inside("data");
  Node node = Node::open({.data_dir = data, .memory_budget = limits::memory_budget_min}).value();
  const Queue queue = node.create_queue("q", {.deduplication_window = window,
                                              .deduplication_mode = DeduplicationMode::keep_last})
                          .value();
  const std::vector<Message> batch(500, {std::string(body_size, 'x'), {.deduplication_id = "id"}});
  const auto replace_half = [&] {
    Peaks peaks;
    for (std::size_t sent = 0; sent < count / 2; sent += batch.size()) {
      REQUIRE(queue.send_all(batch));
      const auto heap = ::mallinfo2();
      peaks.heap = std::max<std::uint64_t>(peaks.heap, heap.uordblks + heap.hblkhd);
      peaks.disk = std::max(peaks.disk, disk_usage(data + "/" + folder));
    }
    return peaks;
  };
  const Peaks first = replace_half();
  const Peaks second = replace_half();
  const std::uint64_t leeway = count * body_size / 16;  // an eighth of what the second half has sent
  CHECK(second.disk <= first.disk + leeway);
  CHECK(second.heap <= first.heap + limits::memory_budget_min * 2);
  CHECK(queue.statistics().value().cancelled == count - 1);
  CHECK(queue.statistics().value().bytes == body_size);
}

TEST_CASE("many replacements of one id leave disk and memory level (S97)", "[heavy]") {
  check_level(60'000, "state");  // the log does not reach its full size
}

TEST_CASE("a million replacements of one id leave disk and memory level (S97)", "[.long]") {
  check_level(1'000'000, ".");
}

}  // namespace
}  // namespace peerq::test::replacements
