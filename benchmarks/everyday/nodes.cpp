#include "benchmarks/everyday/nodes.hpp"

#include "benchmarks/support/child.hpp"

namespace peerq::bench::everyday {

CountedNode::CountedNode(const Settings& settings, std::string_view name)
    : folder(settings.data, name),
      node(Node::open({.data_dir = (folder / "data").string(), .observer = counters}).value()) {}

std::vector<std::string> tool_command(const std::string& address, const std::vector<std::string>& members) {
  std::vector<std::string> command{tool_path(), "serve", "data", "--listen", address, "--insecure"};
  for (const std::string& member : members) command.insert(command.end(), {"--peer", member});
  return command;
}

Deployment::Deployment(const Settings& settings, std::size_t servers, const QueueOptions& options,
                       VaryMessage vary) {
  if (servers == 0) {
    embedded_.emplace(settings);
  } else {
    remote_.emplace(settings, servers, tool_command);
  }
  QueueService& service = embedded_ ? static_cast<QueueService&>(embedded_->node) : *remote_->client;
  contender_.emplace(service.create_queue("everyday", options).value(), std::move(vary));
}

}  // namespace peerq::bench::everyday
