// Makes blocking sends to a durable queue, one at a time. A client and its server share the process, so that
// one trace has both sides. For `tls`, the working directory must have a self-signed `certificate` for
// 127.0.0.1, and its `key`.

#include "lone_sends.hpp"

#include <cstdio>
#include <stdexcept>
#include <string>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"

namespace {

void send_one_at_a_time(peerq::QueueService& service, int sends) {
  const peerq::Queue queue = service.declare_queue("lone").value();
  const std::string body(peerq::bench::lone_body_bytes, 'x');
  peerq::bench::time_lone_sends(sends, [&] { queue.send(body).value(); });
  service.close().value();
}

void send_through_server(peerq::Node& node, const std::string& scheme, int sends) {
  peerq::ServerOptions server_options{.insecure = true};
  peerq::ClientOptions client_options;
  if (scheme == "tls") {
    server_options.tls = {.certificate_file = "certificate", .key_file = "key"};
    client_options.tls = {.authority_file = "certificate"};
  }
  const auto server = peerq::Server::start(node, {scheme + "://127.0.0.1:0"}, server_options).value();
  auto client = peerq::Client::connect(server.addresses(), client_options).value();
  send_one_at_a_time(client, sends);
}

void open_and_send(const std::string& way, const std::string& directory, int sends) {
  if (way == "host") {
    auto host = peerq::Client::open({.data_dir = directory}).value();
    return send_one_at_a_time(host, sends);
  }
  if (way != "node" && way != "tcp" && way != "tls") throw std::invalid_argument("unknown way: " + way);
  auto node = peerq::Node::open({.data_dir = directory}).value();
  if (way == "node") return send_one_at_a_time(node, sends);
  send_through_server(node, way, sends);
}

}  // namespace

int main(int count, char** words) try {
  if (count != 4) {
    std::fputs("usage: lone_sends node|host|tcp|tls DIRECTORY SENDS\n", stderr);
    return 2;
  }
  open_and_send(words[1], words[2], std::stoi(words[3]));
} catch (const std::exception& error) {
  std::fprintf(stderr, "lone_sends: %s\n", error.what());
  return 1;
}
