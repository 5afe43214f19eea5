#include "harness/shm/crowd.hpp"

#include <sys/resource.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <vector>

#include "peerq/transports/shm.hpp"
#include "support/net/process_facts.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

void raise_descriptor_limit() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

std::size_t descriptors_count() {
  const std::filesystem::directory_iterator all("/proc/self/fd");
  return static_cast<std::size_t>(std::distance(begin(all), end(all)));
}

/// A counter that can be awaited.
class CrowdTally {
 public:
  void add() {
    const std::lock_guard lock(mutex_);
    ++count_;
    changed_.notify_all();
  }
  /// Gives up after a minute.
  std::size_t wait_for(std::size_t count) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, std::chrono::minutes(1), [&] { return count_ >= count; });
    return count_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::size_t count_ = 0;
};

/// Counts connection events and, on the listening side, echoes frames.
class Guest final : public port::ConnectionHandler {
 public:
  Guest(CrowdTally& opened, CrowdTally& frames, std::shared_ptr<port::Connection> echoes = nullptr)
      : opened_(opened), frames_(frames), echoes_(std::move(echoes)) {}

  void on_open() override { opened_.add(); }
  void on_frame(SharedBytes frame) override {
    frames_.add();
    if (echoes_ != nullptr) static_cast<void>(echoes_->send({&frame, 1}));
  }
  void on_end(const Error&) override { echoes_.reset(); }

 private:
  CrowdTally& opened_;
  CrowdTally& frames_;
  std::shared_ptr<port::Connection> echoes_;
};

}  // namespace

CrowdResult run_crowd(std::size_t count) {
  raise_descriptor_limit();
  const TemporaryDirectory directory("shm");
  CrowdTally opened;
  CrowdTally frames;
  const auto transport = make_shm_transport({.ring_bytes = 4'096});
  const auto listener = transport->listen("shm://" + directory.path() + "/socket", {},
                                          [&](const std::shared_ptr<port::Connection>& connection) {
                                            return std::make_shared<Guest>(opened, frames, connection);
                                          });
  CrowdResult result;
  const std::size_t memory = size_in_status("VmRSS");
  const std::size_t descriptors = descriptors_count();
  const pid_t dialler = crash::start(
      {"crowd", {{"address", listener.value()->address()}, {"count", std::to_string(count)}}}, {});
  result.connections = opened.wait_for(count);
  result.answers = frames.wait_for(count);
  result.resident_bytes = size_in_status("VmRSS") - memory;
  result.descriptors = descriptors_count() - descriptors;
  result.ended = crash::wait_for(dialler).text();
  return result;
}

int run_crowd_task(const crash::Task& task) {
  raise_descriptor_limit();
  const std::size_t count = task.number("count");
  CrowdTally opened;
  CrowdTally frames;
  const auto transport = make_shm_transport();
  std::vector<std::shared_ptr<port::Connection>> connections;
  for (std::size_t i = 0; i < count; ++i) {
    connections.push_back(transport->dial(task.at("address"), {.timeout = std::chrono::minutes(1)},
                                          std::make_shared<Guest>(opened, frames)));
  }
  if (opened.wait_for(count) != count) return 1;
  const SharedBytes frame = SharedBytes::copy(as_bytes("hello"));
  for (const auto& connection : connections) static_cast<void>(connection->send({&frame, 1}));
  return frames.wait_for(count) == count ? 0 : 2;
}

}  // namespace peerq::test
