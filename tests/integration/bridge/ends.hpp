#pragma once
// A device and a hub, with a TCP link between them that a test can break.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "integration/support/recorded_log.hpp"
#include "peerq/bridge.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/net/fault_proxy.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::bridges {

using Network = FaultProxy::Network;
/// The bodies of each group, in order.
using Groups = std::map<std::string, std::vector<std::string>>;

inline const QueueOptions fifo{.type = QueueType::fifo};

/// Returns the first status that meets the condition.
template <class Condition>
BridgeStatus await_status(const Bridge& bridge, Condition condition) {
  BridgeStatus status;
  if (!eventually([&] { return condition(status = bridge.status()); }, wait_limit, 20ms))
    FAIL(name_of(status.state) << ", forwarded " << status.forwarded << ", " << status.last_error.text());
  return status;
}

template <class Condition>
void await_that(const Bridge& bridge, Condition condition) {
  await_status(bridge, [&](const BridgeStatus&) { return condition(); });
}

inline BridgeStatus await_state(const Bridge& bridge, BridgeState state) {
  return await_status(bridge, [state](const BridgeStatus& status) { return status.state == state; });
}

/// Waits until the bridge is in this state, with `text` in its error.
inline BridgeStatus await_problem(const Bridge& bridge, BridgeState state, const std::string& text) {
  return await_status(bridge, [&](const BridgeStatus& status) {
    return status.state == state && status.last_error.text().contains(text);
  });
}

/// Sends one batch of numbered messages, and returns what must arrive.
inline Groups fill(const Queue& queue, int count, int groups = 1, std::size_t padding = 0) {
  Groups sent;
  std::vector<Message> messages;
  for (int i = 0; i < count; ++i) {
    const std::string group = "g" + std::to_string(i % groups);
    messages.push_back({std::to_string(i) + std::string(padding, '.'), {.group_id = group}});
    sent[group].push_back(messages.back().body);
  }
  all_succeeded(queue.send_each(messages)).value();
  return sent;
}

/// Empties the queue, and appends its messages to `arrived`.
inline Groups drain(const Queue& queue, Groups arrived = {}) {
  for (;;) {
    const auto batch = queue.receive_and_delete({.max_messages = 1'000}).value();
    if (batch.empty()) return arrived;
    for (const Delivery& one : batch) arrived[std::string(one.group_id())].emplace_back(one.body());
  }
}

inline BridgeFunction::Verdicts store_all(std::span<const BridgeMessage> batch) {
  return {batch.size(), BridgeVerdict::stored()};
}

struct Device {
  explicit Device(const QueueOptions& options = fifo, std::uint64_t disk_bytes = 0)
      : device(Node::open({.data_dir = path, .max_disk_bytes = disk_bytes, .observer = log}).value()),
        outbox(device.create_queue("outbox", options).value()) {}

  TemporaryDirectory directory;
  std::string path = directory.inside("device");
  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  Node device;
  Queue outbox;
};

struct Ends : Device {
  explicit Ends(const QueueOptions& source = fifo, const QueueOptions& target = fifo,
                std::uint64_t disk_bytes = 0)
      : Device(source, disk_bytes), readings(hub.create_queue("readings", target).value()) {}

  BridgeOptions to(const std::string& queue = "readings") const {
    return {.addresses = {link.address()}, .queue = queue, .max_backoff = 200ms};
  }

  Node hub = Node::open({.data_dir = directory.inside("hub")}).value();
  Server server = Server::start(hub, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy link{server.addresses().front()};
  Queue readings;
};

}  // namespace peerq::test::bridges
