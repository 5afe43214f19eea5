#include "benchmarks/http/served_queue.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <fstream>

#include "benchmarks/support/child.hpp"
#include "peerq/http.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "support/net/process_facts.hpp"

namespace peerq::bench {

ServedQueue::ServedQueue(const Settings& settings)
    : servers_(settings, "http"),
      facts_(start(servers_)),
      client_(Client::connect({facts_.tcp_address}).value()),
      queue_(client_.open_queue("bench").value()) {}

ServedQueue::Facts ServedQueue::start(peers::Servers& servers) {
  servers.start("server", self_with({"http-server"}));
  Facts facts;
  servers.retry([&] {
    std::ifstream file(servers.home("server") / "facts");
    file >> facts.process >> facts.tcp_address >> facts.http_address >> facts.key.id >> facts.key.secret;
    if (!file) throw CannotMeasure("it does not listen");
  });
  return facts;
}

std::string ServedQueue::queue_url() const { return facts_.http_address + "/000000000000/bench"; }

double ServedQueue::memory_mib(std::string_view field) const {
  std::ifstream status(fmt::format("/proc/{}/status", facts_.process));
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(field)) return std::stod(line.substr(field.size() + 1)) / 1'024;
  }
  throw CannotMeasure(fmt::format("the server's status has no {}", field));
}

int run_http_server() {
  test::raise_descriptors();
  Node node = Node::open({.data_dir = "peerq", .trim_heap = true}).value();
  node.create_queue("bench", {.visibility_timeout = std::chrono::minutes(10)}).value();
  node.add_user("bench", {.password = "unused"}).value();
  node.grant("bench", "bench", Right::send | Right::receive).value();
  const AccessKey key = node.add_access_key("bench").value();
  const Server tcp = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  const HttpServer http = HttpServer::start(node, {"http://127.0.0.1:0"}).value();
  peers::write_file("facts.partial", fmt::format("{} {} {} {} {}\n", ::getpid(), tcp.addresses().front(),
                                                 http.addresses().front(), key.id, key.secret));
  std::filesystem::rename("facts.partial", "facts");
  for (;;) ::pause();
}

}  // namespace peerq::bench
