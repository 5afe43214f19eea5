// A node in its application's process: the memory that it reports, and an executor that drops its tasks.

#include <sys/mman.h>

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "peerq/host_executor.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::host_process {
namespace {

TEST_CASE("the metric of resident memory leaves out mapped files", "[api]") {
  constexpr std::size_t mapped_bytes = std::size_t{64} << 20;
  const TemporaryDirectory directory;
  const bool has_directory = GENERATE(false, true);
  const Node node =
      (has_directory ? Node::open({.data_dir = directory.inside("data")}) : Node::open_in_memory()).value();
  const auto resident = [&] { return node.metrics().value().memory.resident_bytes.value_or(0); };
  const auto growth_with = [&](int sharing) {
    const std::uint64_t before = resident();
    void* const pages = ::mmap(nullptr, mapped_bytes, PROT_READ | PROT_WRITE, sharing | MAP_ANONYMOUS, -1, 0);
    REQUIRE(pages != MAP_FAILED);
    for (std::size_t at = 0; at < mapped_bytes; at += 4096) static_cast<volatile char*>(pages)[at] = 1;
    const std::uint64_t after = resident();
    ::munmap(pages, mapped_bytes);
    return after - std::min(after, before);
  };
  // The system counts a shared mapping as a file.
  CHECK(growth_with(MAP_SHARED) < mapped_bytes / 2);
  CHECK(growth_with(MAP_PRIVATE) > mapped_bytes / 2);
}

/// Runs each task on a thread of its own until `stall`, and then only collects them. Its timers never fire.
class StallingExecutor final : public HostExecutor {
 public:
  void post(Task task) override { add(std::move(task), false); }
  void post_blocking(Task task) override { add(std::move(task), false); }
  void post_after(std::chrono::nanoseconds, Task task) override { add(std::move(task), true); }

  void stall() {
    std::unique_lock lock(mutex_);
    is_stalled_ = true;
    const std::deque<std::jthread> joined = std::exchange(threads_, {});
    lock.unlock();
  }
  /// Destroys the collected tasks under the lock. Returns how many there were.
  std::size_t clear() {
    const std::lock_guard lock(mutex_);
    is_cleared_ = true;
    return std::exchange(tasks_, {}).size();
  }

  /// With an ordinary mutex, such a call from `clear` would hang.
  std::atomic<int> calls_since_clear{0};

 private:
  void add(Task task, bool is_timer) {
    const std::lock_guard lock(mutex_);
    if (is_cleared_) ++calls_since_clear;
    if (is_stalled_ || is_timer) {
      tasks_.push_back(std::move(task));
    } else {
      threads_.emplace_back(std::move(task));
    }
  }

  std::recursive_mutex mutex_;
  bool is_stalled_ = false;
  bool is_cleared_ = false;
  std::deque<Task> tasks_;
  std::deque<std::jthread> threads_;
};

TEST_CASE("an executor can destroy its tasks under its lock once the close has begun", "[api]") {
  const bool is_closed = GENERATE(true, false);
  CAPTURE(is_closed);
  const TemporaryDirectory directory;
  const auto executor = std::make_shared<StallingExecutor>();
  const std::string data = directory.inside("data");
  std::optional<Node> node = Node::open({.data_dir = data, .executor = executor}).value();
  const auto answers = std::make_shared<std::atomic<int>>(0);
  {
    const Queue queue = node->create_queue("jobs").value();
    queue.send("kept").value();
    executor->stall();
    queue.send_async("late", {}, [answers](const auto&) { ++*answers; });
  }
  if (is_closed) CHECK(node->close(50ms).error() == errc::timeout);
  node.reset();

  CHECK(executor->clear() > 0);
  CHECK(eventually([&] { return *answers == 1; }));
  std::optional<Result<Node>> again;
  REQUIRE(eventually([&] { return again.emplace(Node::open({.data_dir = data})).has_value(); }));
  CHECK((*again)->open_queue("jobs").value().receive().value().at(0).body() == "kept");
  CHECK(executor->calls_since_clear == 0);
}

}  // namespace
}  // namespace peerq::test::host_process
