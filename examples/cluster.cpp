// A service whose instances form a cluster. Each instance embeds a peer and processes jobs sent to any of
// them. If one of the three is killed, the others continue.
//
// Run this in three terminals, with 1, 2 and 3 as the first argument, and type one job per line:
//   example_cluster 1 shm:///tmp/one shm:///tmp/two shm:///tmp/three
// Without arguments, it runs three instances in one process and stops one of them.
//
// Over a network, use tls://host:port addresses, and add a certificate, its key, the authority and a listen
// address to ClusterOptions (docs/manual/cluster/cluster.md).

#include <fmt/format.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <iostream>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "peerq/peerq.hpp"

namespace {

using namespace std::chrono_literals;
using Addresses = std::vector<std::string>;

class Service {
 public:
  /// The first start waits for the other peers. A data directory stays bound to its address.
  Service(const std::string& address, const Addresses& peers, std::function<void(const std::string&)> work)
      : node_(peerq::Node::open({.data_dir = address.substr(address.rfind('/') + 1) + ".peerq",
                                 .cluster = peerq::ClusterOptions{.address = address, .peers = peers}})
                  .value()),
        jobs_(node_.declare_queue("jobs", {.visibility_timeout = 5s, .max_receives = 3}).value()),
        worker_(jobs_,
                [work = std::move(work)](const peerq::Delivery& job) { work(std::string(job.body())); }) {}

  void send(const std::string& job) { jobs_.send(job).value(); }
  void close() { node_.close().value(); }

 private:
  peerq::Node node_;
  peerq::Queue jobs_;
  peerq::Consumer worker_;
};

void serve(std::size_t number, const Addresses& peers) {
  Service service(peers.at(number - 1), peers,
                  [](const std::string& job) { fmt::print("processed here: {}\n", job); });
  fmt::print("peer {} is ready; type one job per line\n", number);
  for (std::string job; std::getline(std::cin, job);) service.send(job);
  service.close();
}

void run_in_one_process() {
  Addresses peers;
  for (const char* name : {"one", "two", "three"})
    peers.push_back("shm://" + std::filesystem::absolute(name).string() + ".socket");
  std::atomic<int> done{0};
  std::vector<std::future<std::unique_ptr<Service>>> starting;
  for (const std::string& address : peers) {
    starting.push_back(std::async(std::launch::async, [&] {
      return std::make_unique<Service>(address, peers, [&](const std::string&) { ++done; });
    }));
  }
  std::vector<std::unique_ptr<Service>> services;
  for (auto& service : starting) services.push_back(service.get());
  for (int i = 0; i < 30; ++i) {
    services[static_cast<std::size_t>(i) % services.size()]->send(fmt::format("job {}", i));
    if (i == 20) services.erase(services.begin());  // stop one instance
  }
  while (done < 30) std::this_thread::sleep_for(10ms);
  fmt::print("30 jobs done, although one of three peers was lost\n");
}

}  // namespace

int main(int argc, char** argv) try {
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  if (arguments.empty()) {
    run_in_one_process();
    return 0;
  }
  serve(std::stoul(arguments.front()), {arguments.begin() + 1, arguments.end()});
} catch (const std::exception& error) {
  fmt::print(stderr, "cluster: {}\n", error.what());
  return 1;
}
