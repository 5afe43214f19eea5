#pragma once
// The executor of one replica of a spread shard. It has its own lanes and timer, so that shards work in
// parallel. The user's handlers still run on the root's callback lane, one at a time.

#include <memory>
#include <utility>

#include "peerq/port/executor.hpp"

namespace peerq::spread {

class ReplicaExecutor final : public port::Executor {
 public:
  ReplicaExecutor(std::shared_ptr<port::Executor> own, std::shared_ptr<port::Executor> root) noexcept
      : own_(std::move(own)), root_(std::move(root)) {}

  void post(port::Lane lane, Task task) override {
    (lane == port::Lane::callback ? root_ : own_)->post(lane, std::move(task));
  }
  void arm(SteadyTime at, Task task) override { own_->arm(at, std::move(task)); }
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    root_->wait(word, old, deadline);
  }
  void wake(std::atomic<std::uint32_t>& word) override { root_->wake(word); }
  bool callers_may_run() const noexcept override { return own_->callers_may_run(); }
  bool runs_caller() const noexcept override { return own_->runs_caller(); }
  const port::Executor& owner() const noexcept override { return root_->owner(); }
  void stop() override { own_->stop(); }

 private:
  const std::shared_ptr<port::Executor> own_;
  const std::shared_ptr<port::Executor> root_;
};

}  // namespace peerq::spread
