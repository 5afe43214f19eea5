#pragma once
// Runs an instance whose disk does not last. Copy this file into your service; it needs only peerq.

#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <iostream>
#include <memory>
#include <peerq/peerq.hpp>
#include <stdexcept>
#include <stop_token>
#include <thread>
#include <utility>

/// Opens a peer, and calls `serve` on another thread. That function must return when its token asks it to.
/// At `options.stop`, the peer leaves its cluster, and only then is its directory removed. If the cluster
/// removes the peer earlier, it joins again with an empty directory, and `serve` is called with the new node.
///
/// Throws what `serve` throws, and if the node cannot be opened or has not left after an hour. The directory
/// is then kept. The platform's grace period must cover that hour, as it does in ../service.yaml.
inline void run_and_leave(
    const peerq::NodeOptions& options,
    const std::function<void(const std::shared_ptr<peerq::Node>&, const std::stop_token&)>& serve) {
  using namespace std::chrono_literals;
  do {
    auto opened = peerq::Node::open(options);
    if (!opened && options.stop.stop_requested()) return;
    const auto node = std::make_shared<peerq::Node>(std::move(opened).value());

    std::stop_source serving;
    auto service = std::async(std::launch::async, serve, node, serving.get_token());
    // A leave that began before a restart goes on.
    while (!options.stop.stop_requested() && !node->has_left_cluster()) {
      if (service.wait_for(100ms) == std::future_status::ready) break;
    }
    serving.request_stop();
    service.get();

    const auto deadline = std::chrono::steady_clock::now() + 1h;
    while (!node->has_left_cluster()) {
      const auto left = node->leave_cluster(30s);
      if (left) break;
      if (!node->readiness().alive || std::chrono::steady_clock::now() >= deadline) {
        node->close().value();
        throw std::runtime_error("keep the directory, because the leave has failed: " + left.error().text());
      }
      std::cerr << "still running, because stopping could lose messages: " + left.error().text() + '\n';
      std::this_thread::sleep_for(1s);
    }
    node->close().value();
    std::filesystem::remove_all(options.data_dir);
  } while (!options.stop.stop_requested());
}
