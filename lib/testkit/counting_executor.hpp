#pragma once
// Counts the work of a simulated process, for benchmarks that compare peers without timing them.

#include <memory>
#include <string_view>
#include <utility>

#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::testkit {

/// Adds one to an observer's counter for each task that is posted and each timer that fires. It does not
/// change the order of the simulation.
class CountingExecutor final : public port::Executor {
 public:
  /// `counter` must be a string literal.
  CountingExecutor(std::shared_ptr<port::Executor> inner, std::shared_ptr<Observer> observer,
                   std::string_view counter)
      : inner_(std::move(inner)), observer_(std::move(observer)), counter_(counter) {}

  void post(port::Lane lane, Task task) override {
    observer_->counter(counter_, 1);
    inner_->post(lane, std::move(task));
  }
  void set_timer(const void* timer_owner, SteadyTime at, Task task) override {
    if (!task) return inner_->cancel_timer(timer_owner);
    inner_->set_timer(timer_owner, at,
                      [observer = observer_, counter = counter_, task = std::move(task)]() mutable {
                        observer->counter(counter, 1);
                        task();
                      });
  }
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    inner_->wait(word, old, deadline);
  }
  void wake(std::atomic<std::uint32_t>& word) override { inner_->wake(word); }
  bool callers_may_run() const noexcept override { return inner_->callers_may_run(); }
  bool runs_caller() const noexcept override { return inner_->runs_caller(); }
  const port::Executor& owner() const noexcept override { return inner_->owner(); }
  void stop() override { inner_->stop(); }

 private:
  const std::shared_ptr<port::Executor> inner_;
  const std::shared_ptr<Observer> observer_;
  const std::string_view counter_;
};

}  // namespace peerq::testkit
