// The shared memory transport returns the pages of a ring after a burst.

#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <fstream>
#include <string>
#include <thread>
#include <utility>

#include "integration/support/burst_trace.hpp"
#include "peerq/transports/shm.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// The pages that both ends have mapped of the rings and their header.
std::size_t mapped_ring_pages() {
  std::ifstream maps("/proc/self/smaps");
  std::size_t kib = 0;
  bool is_ring = false;
  for (std::string line; std::getline(maps, line);) {
    if (line.contains("memfd:peerq")) is_ring = true;
    if (line.starts_with("Rss:") && std::exchange(is_ring, false)) kib += std::stoul(line.substr(4));
  }
  return kib * 1024 / static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
}

TEST_CASE("S119 shm: a ring returns its pages after each burst, but not before it is read", "[transport]") {
  const TemporaryDirectory directory;
  TracedConnection traced(make_shm_transport(), "shm://" + directory.inside("socket"));
  const auto is_trimmed = [] { return mapped_ring_pages() <= 6; };
  const std::string frame(900'000, 'a');
  traced.trace.allow_frames(frame.size());
  REQUIRE(traced.send_all({"p"}));
  REQUIRE(traced.trace.becomes("[p]"));
  REQUIRE(traced.send_all({frame}));
  std::this_thread::sleep_for(std::chrono::milliseconds(2'300));
  CHECK_FALSE(is_trimmed());
  traced.trace.resume();
  REQUIRE(traced.trace.becomes("[p][" + frame + "]"));
  REQUIRE(eventually(is_trimmed));

  REQUIRE(traced.send_all({frame}));
  REQUIRE(traced.trace.becomes("[p][" + frame + "][" + frame + "]"));
  CHECK(eventually(is_trimmed));
}

}  // namespace
}  // namespace peerq::test
