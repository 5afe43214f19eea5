#pragma once
// The nodes that the everyday suite measures: embedded ones that count their work, and `peerq serve`.

#include <atomic>
#include <cstdint>
#include <memory>
#include <string_view>

#include "benchmarks/peers/peerq_contender.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::everyday {

/// **Thread** any.
class NodeCounters final : public Observer {
 public:
  void counter(std::string_view name, std::uint64_t by) noexcept override {
    if (name == "log.commits") commits_ += by;
  }
  void event(NodeEvent event, std::string_view subject, std::uint64_t count) noexcept override {
    if (event == NodeEvent::checkpoint_done && subject == "data") checkpoints_ += count;
  }

  std::uint64_t commits() const noexcept { return commits_; }
  std::uint64_t checkpoints() const noexcept { return checkpoints_; }

 private:
  std::atomic<std::uint64_t> commits_{0};
  std::atomic<std::uint64_t> checkpoints_{0};
};

/// An embedded node with default options, in the scratch directory `name`.
struct CountedNode {
  explicit CountedNode(const Settings& settings, std::string_view name = "everyday");
  ~CountedNode() { (void)node.close(); }

  ScratchFolder folder;
  std::shared_ptr<NodeCounters> counters = std::make_shared<NodeCounters>();
  Node node;
};

/// Runs the `peerq` tool that is in the directory of this program. See `peers::ServeCommand`.
std::vector<std::string> tool_command(const std::string& address, const std::vector<std::string>& members);

/// A queue on a new embedded node, or on new `peerq serve` processes through a client of their leader.
class Deployment {
 public:
  /// `servers` is 0 for an embedded node. `vary` chooses the options of the messages that `produce` sends.
  Deployment(const Settings& settings, std::size_t servers, const QueueOptions& options = {},
             VaryMessage vary = {});

  peers::PeerqContender& contender() { return *contender_; }
  /// Null unless the node is embedded.
  const NodeCounters* counters() const { return embedded_ ? embedded_->counters.get() : nullptr; }

 private:
  std::optional<CountedNode> embedded_;
  std::optional<peers::RemoteNodes> remote_;
  std::optional<peers::PeerqContender> contender_;
};

}  // namespace peerq::bench::everyday
