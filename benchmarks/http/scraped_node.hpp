#pragma once
// The node of the cases that read the figures of many queues.

#include <fmt/format.h>

#include <future>
#include <string>
#include <vector>

#include "benchmarks/support/open_queue.hpp"
#include "benchmarks/support/session.hpp"
#include "peerq/http.hpp"

namespace peerq::bench {

/// A node with `queues` queues and an HTTP server.
class ScrapedNode {
 public:
  ScrapedNode(const Settings& settings, std::size_t queues)
      : open_({.parent = settings.data, .name = "scraped"}),
        server_(HttpServer::start(open_.node(), {"http://127.0.0.1:0"}, {.insecure = true}).value()) {
    grow_to(queues);
  }

  void grow_to(std::size_t queues) {
    constexpr std::size_t threads = 32;
    std::vector<std::future<void>> running;
    for (std::size_t thread = 0; thread < threads; ++thread) {
      running.push_back(std::async(std::launch::async, [this, queues, thread] {
        for (std::size_t i = queues_ + thread; i < queues; i += threads)
          open_.node().create_queue(fmt::format("idle-{}", i)).value();
      }));
    }
    for (auto& one : running) one.get();
    queues_ = queues;
  }

  /// Sends one message to every tenth of the idle queues, and returns how many it has sent.
  std::size_t fill_a_tenth() {
    constexpr std::size_t threads = 32;
    std::vector<std::future<void>> running;
    for (std::size_t thread = 0; thread < threads; ++thread) {
      running.push_back(std::async(std::launch::async, [this, thread] {
        for (std::size_t i = 1 + 10 * thread; i < queues_; i += 10 * threads)
          open_.node().open_queue(fmt::format("idle-{}", i)).value().send("message").value();
      }));
    }
    for (auto& one : running) one.get();
    return (queues_ + 8) / 10;
  }

  const Queue& queue() const noexcept { return open_.queue(); }
  Metrics metrics() const { return open_.node().metrics({.max_queues = 0}).value(); }
  const std::string& address() const { return server_.addresses().front(); }

 private:
  OpenQueue open_;
  HttpServer server_;
  std::size_t queues_ = 1;
};

}  // namespace peerq::bench
