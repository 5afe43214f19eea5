#pragma once
// A view of the node's executor with a timer of its own. An executor has only one, and the node uses it.

#include <functional>
#include <memory>
#include <mutex>

#include "call/service.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::remote {

/// **Thread** any. `arm` may be called under a lock that its task takes.
class TimerExecutor final : public port::Executor, public std::enable_shared_from_this<TimerExecutor> {
 public:
  explicit TimerExecutor(std::shared_ptr<port::Executor> host) noexcept : host_(std::move(host)) {}

  /// Runs a task at a time, and never within the call.
  using Source = std::function<void(SteadyTime, Task)>;

  /// Starts the timer.
  void start(Source source);
  /// Starts the timer with timer requests to `node` as its source.
  void start(const std::shared_ptr<node::Service>& node);

  void post(port::Lane lane, Task task) override { host_->post(lane, std::move(task)); }
  void arm(SteadyTime at, Task task) override;
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    host_->wait(word, old, deadline);
  }
  void wake(std::atomic<std::uint32_t>& word) override { host_->wake(word); }
  bool callers_may_run() const noexcept override { return host_->callers_may_run(); }
  bool runs_caller() const noexcept override { return host_->runs_caller(); }
  const port::Executor& owner() const noexcept override { return host_->owner(); }
  /// The node stops the host executor.
  void stop() override {}

 private:
  void request_timer(SteadyTime at);
  void on_timer(SteadyTime at);

  const std::shared_ptr<port::Executor> host_;
  std::mutex mutex_;
  Source source_;
  /// The armed task, if any, and its time.
  Task task_;
  SteadyTime at_ = SteadyTime::never();
  /// The earliest pending timer request. A later time is requested when that one fires.
  SteadyTime requested_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
