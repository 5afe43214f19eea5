#pragma once
// A service that hands its requests to a shared node, and tells clients whatever the test wants about its
// leader.

#include <atomic>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "call/service.hpp"

namespace peerq::test {

class FakePeerService final : public node::Service {
 public:
  explicit FakePeerService(std::shared_ptr<node::Service> node)
      : Service(node->environment()), node_(std::move(node)) {}

  void submit(std::shared_ptr<node::Request> request) override {
    if (has_leader) return node_->submit(std::move(request));
    held_.push_back(std::move(request));
  }
  void call(const std::shared_ptr<node::Request>& request) override { node_->call(request); }
  void await_word(std::atomic<std::uint32_t>& word) override { node_->await_word(word); }
  void cancel(node::Cancellation cancellation) override { node_->cancel(std::move(cancellation)); }
  Result<void> close(SteadyTime) override { return {}; }
  void abandon() override {}
  bool quiet(SteadyTime) override { return true; }
  void shut() override {}
  std::shared_ptr<const port::Permissions> permissions() const override { return node_->permissions(); }
  std::optional<port::Server> leader() const override { return serving; }
  bool reaches_leader() const override { return has_leader; }
  bool has_rival() const override { return is_rivalled; }
  void confirm_clock() override {}
  void report_damage(ShardId, Error) override {}

  /// The peer has a leader again, and forwards what it has held.
  void rejoin() {
    has_leader = true;
    for (auto& request : std::exchange(held_, {})) node_->submit(std::move(request));
  }

  std::optional<port::Server> serving;
  /// Without a leader, requests wait until `rejoin`.
  bool has_leader = true;
  bool is_rivalled = false;

 private:
  const std::shared_ptr<node::Service> node_;
  std::vector<std::shared_ptr<node::Request>> held_;
};

}  // namespace peerq::test
