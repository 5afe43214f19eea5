#pragma once
// The node's executor, for a part of it that needs a timer of its own: the node itself uses the one there is.

#include <memory>
#include <mutex>

#include "node/service.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::remote {

/// **Thread** any; `arm` also under a lock that its task takes.
class TimerExecutor final : public port::Executor, public std::enable_shared_from_this<TimerExecutor> {
 public:
  explicit TimerExecutor(std::shared_ptr<port::Executor> host) noexcept : host_(std::move(host)) {}

  /// Timers run from now on, by those of the node.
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
  /// The node stops its own.
  void stop() override {}

 private:
  void request_timer(SteadyTime at);
  void on_timer(SteadyTime at);

  const std::shared_ptr<port::Executor> host_;
  std::mutex mutex_;
  std::weak_ptr<node::Service> node_;
  Task task_;
  SteadyTime at_ = SteadyTime::never();
  /// For when the node was asked; later times are found then.
  SteadyTime requested_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
