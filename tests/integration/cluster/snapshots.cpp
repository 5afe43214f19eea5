// Installing snapshots that other peers stream, at realistic sizes and on a real node.
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <chrono>
#include <thread>

#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "peerq/node.hpp"
#include "peerq/queue.hpp"
#include "support/net/process_facts.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;
using test::StoreDriver;
using test::TemporaryDirectory;

namespace {

/// The most anonymous memory that was seen, beyond what there was.
class Peak {
 public:
  void look() { most_ = std::max(most_, test::size_in_status("RssAnon")); }
  std::size_t grown() const { return most_ - std::min(most_, before_); }

 private:
  std::size_t before_ = test::size_in_status("RssAnon");
  std::size_t most_ = 0;
};

}  // namespace

TEST_CASE("a state of 300 MiB is taken over, and the one before removed, in 32 MiB of memory", "[heavy]") {
  const TemporaryDirectory directory;
  StoreDriver driver(directory.path(), 0, limits::memory_budget_default);
  REQUIRE(driver.open().has_value());
  Peak peak;
  for (std::uint64_t round = 1; round <= 2; ++round) {
    test::MadeState state({.messages = 80'000,
                           .payload_bytes = 3'900,
                           .chunk_bytes = 1 << 20,
                           .applied = LogIndex(round * 100)});
    auto receiver = driver.store().receive(data_shard).value();
    REQUIRE(receiver != nullptr);
    while (true) {
      const auto chunk = state.next();
      if (chunk->empty()) break;
      receiver->put(chunk->bytes()).value();
      peak.look();
    }
    const auto meta = receiver->finish();
    REQUIRE(meta.has_value());
    REQUIRE(test::name_in_log(driver.store().log(), data_shard, *meta).has_value());
    REQUIRE(driver.store().take_over(data_shard, *meta).has_value());
    REQUIRE(test::refresh_all(driver.store()).has_value());
    CHECK(driver.machine().applied() == LogIndex(round * 100));
    std::chrono::nanoseconds longest{0};
    std::size_t parts = 0;
    while (const auto shard = driver.store().leftover().value()) {
      const auto start = std::chrono::steady_clock::now();
      REQUIRE(driver.store().strip(*shard).has_value());
      longest = std::max<std::chrono::nanoseconds>(longest, std::chrono::steady_clock::now() - start);
      REQUIRE(test::refresh_all(driver.store()).has_value());
      ++parts;
      peak.look();
    }
    UNSCOPED_INFO(parts << " parts, the longest took " << longest.count() / 1'000 << " us");
    if (round == 2) CHECK(parts > 70);  // none holds up others for long
  }
  INFO("grown by " << peak.grown());
  CHECK(peak.grown() < 32 * 1024 * 1024 + test::sanitizer_bytes);
}

TEST_CASE("a node removes what a take-over that was cut short has left, while it serves") {
  const TemporaryDirectory directory;
  {
    auto node = Node::open({.data_dir = directory.path()}).value();
    node.create_queue("orders").value().send("one").value();
    node.close().value();
  }
  StoreDriver driver(directory.path());
  REQUIRE(driver.open().has_value());
  {
    auto receiver = driver.store().receive(data_shard).value();
    test::MadeState state({.messages = 20'000});
    for (int i = 0; i < 150; ++i) REQUIRE(receiver->put(state.next()->bytes()).has_value());
  }
  REQUIRE(driver.store().leftover().value() == data_shard);
  driver.close();
  bool is_left = true;
  for (int tries = 0; is_left && tries < 100; ++tries) {
    auto node = Node::open({.data_dir = directory.path()}).value();
    auto queue = node.open_queue("orders").value();
    queue.send("more").value();
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    CHECK(queue.statistics()->ready == static_cast<std::uint64_t>(tries) + 2);
    node.close().value();
    REQUIRE(driver.open().has_value());
    is_left = driver.store().leftover().value().has_value();
    driver.close();
  }
  CHECK_FALSE(is_left);
}
