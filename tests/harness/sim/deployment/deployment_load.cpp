#include "harness/sim/deployment/deployment_load.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

namespace peerq::test {

namespace {

constexpr std::array deployment_queues{"orders", "events"};
/// Long enough for several elections.
constexpr auto deployment_patience = std::chrono::seconds(20);

}  // namespace

void DeploymentLoad::create_queues(Node& node, QueuePlacement second) {
  const std::array<QueueOptions, 2> options{QueueOptions{.placement = QueuePlacement::shared},
                                            QueueOptions{.partitions = 3, .placement = second}};
  for (std::size_t i = 0; i < options.size(); ++i) {
    // The calls of these instances time out sooner than new shards may take to elect their leaders.
    const auto create = [&] { return node.create_queue(deployment_queues[i], options[i]).has_value(); };
    if (!instances_.run_until(create, deployment_patience))
      violations_.push_back(fmt::format("cannot create the queue {}", deployment_queues[i]));
  }
  is_running_ = true;
}

/// Empty if the instance cannot open them now.
const std::vector<Queue>& DeploymentLoad::queues_of(std::size_t instance) {
  std::vector<Queue>& queues = queues_[instance];
  if (!queues.empty()) return queues;
  for (const char* const name : deployment_queues) {
    const auto queue = instances_.node(instance)->open_queue(name);
    if (!queue) {
      queues.clear();
      break;
    }
    queues.push_back(queue->within(deployment_patience));
  }
  return queues;
}

std::size_t DeploymentLoad::next_number() {
  is_acknowledged_->push_back(false);
  return is_acknowledged_->size() - 1;
}

void DeploymentLoad::send_through(std::size_t instance) {
  if (!is_running_ || instances_.node(instance) == nullptr || !instances_.is_ready(instance)) return;
  const std::vector<Queue>& queues = queues_of(instance);
  if (queues.empty()) return;
  const std::size_t number = next_number();
  queues[number % queues.size()].send_async(std::to_string(number), {},
                                            [number, results = is_acknowledged_](const Result<Sent>& sent) {
                                              (*results)[number] = sent.has_value();
                                            });
}

void DeploymentLoad::require_service(std::size_t instance) {
  if (!instances_.run_until([&] { return !queues_of(instance).empty(); }, deployment_patience))
    violations_.push_back(fmt::format("instance {} is ready, but cannot open the queues", instance));
  for (const Queue& queue : queues_of(instance)) {
    const std::size_t number = next_number();
    const auto sent = queue.send(std::to_string(number));
    (*is_acknowledged_)[number] = sent.has_value();
    if (sent) continue;
    violations_.push_back(
        fmt::format("instance {} is ready, but a send through it fails: {}", instance, sent.error().text()));
  }
}

void DeploymentLoad::drain(Node& node) {
  is_running_ = false;
  instances_.run_for(std::chrono::seconds(2));
  // A send that is acknowledged later may be stored after the last receive.
  const std::vector<bool> is_expected = *is_acknowledged_;
  std::vector<std::size_t> arrivals(is_expected.size());
  for (const char* const name : deployment_queues) {
    const Queue queue = node.open_queue(name).value().within(deployment_patience);
    for (bool has_more = true; has_more;) {
      const auto batch = queue.receive({.max_messages = 100,
                                        .wait = std::chrono::seconds(2),
                                        .visibility_timeout = std::chrono::hours(1)});
      if (!batch) return violations_.push_back("a receive at the end fails: " + batch.error().text());
      for (const Delivery& delivery : *batch) ++arrivals.at(std::stoull(std::string(delivery.body())));
      deliveries_ += batch->size();
      has_more = !batch->empty();
    }
  }
  for (std::size_t number = 0; number < arrivals.size(); ++number) {
    if (arrivals[number] > 1 || (is_expected[number] && arrivals[number] == 0))
      violations_.push_back(fmt::format("message {} has arrived {} times", number, arrivals[number]));
  }
}

std::uint64_t DeploymentLoad::acknowledged() const {
  return static_cast<std::uint64_t>(std::count(is_acknowledged_->begin(), is_acknowledged_->end(), true));
}

}  // namespace peerq::test
