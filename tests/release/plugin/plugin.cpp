// The plugin of loader.cpp. Each exported function handles a job and closes everything, or throws.

#include <latch>
#include <string>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/tcp.hpp"

namespace {

void handle_job_and_close(peerq::QueueService&& service) {
  const peerq::Queue jobs = service.create_queue("jobs").value();
  jobs.send("job").value();
  std::latch handled(1);
  const peerq::Consumer consumer(jobs, [&handled](const peerq::Delivery&) { handled.count_down(); });
  handled.wait();
  service.close().value();
}

/// The client tries `addresses` before that of the server.
void handle_job_through_server(const char* directory, std::vector<std::string> addresses,
                               const peerq::ClientOptions& options) {
  peerq::Node node = peerq::Node::open({.data_dir = directory}).value();
  peerq::Server server = peerq::Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  addresses.push_back(server.addresses().front());
  handle_job_and_close(peerq::Client::connect(addresses, options).value());
  server.close();
  node.close().value();
}

}  // namespace

#pragma GCC visibility push(default)

extern "C" void use_node(const char* directory) {
  handle_job_and_close(peerq::Node::open({.data_dir = directory}).value());
}

extern "C" void use_shared_directory(const char* directory) {
  handle_job_and_close(peerq::Client::open({.data_dir = directory}).value());
}

extern "C" void use_server(const char* directory) { handle_job_through_server(directory, {}, {}); }

extern "C" void use_hanging_name(const char* directory, void (*hang)()) {
  const auto look_up = [hang](const std::string&) {
    hang();
    return std::vector<std::string>();
  };
  handle_job_through_server(directory, {"tcp://hanging.invalid:7400"},
                            {.transports = {peerq::make_tcp_transport({.look_up = look_up})}});
}

#pragma GCC visibility pop
