// A program of cases.py that exits without `close`. It serves TLS with the files "certificate" and "key",
// prints its addresses, and exits when its input ends. Its arguments are:
//   "global" or "local": where its node, servers and client are;
//   "peerq" or "application": who uses OpenSSL first.

#include <openssl/ssl.h>

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <optional>
#include <string_view>
#include <thread>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#ifdef PEERQ_TEST_HTTP
#include "peerq/http.hpp"
#endif

namespace {

struct TlsServices {
  void start() {
    const peerq::TlsOptions tls{.certificate_file = "certificate", .key_file = "key"};
    node = peerq::Node::open({.data_dir = "node"}).value();
    server = peerq::Server::start(*node, {"tls://127.0.0.1:0"}, {.tls = tls, .insecure = true}).value();
    std::cout << server->addresses().front() << '\n';
#ifdef PEERQ_TEST_HTTP
    http = peerq::HttpServer::start(*node, {"https://127.0.0.1:0"}, {.tls = tls, .insecure = true}).value();
    std::cout << http->addresses().front() << '\n';
#endif
    peerq::ClientOptions connecting;
    connecting.tls.authority_file = "certificate";
    client = peerq::Client::connect(server->addresses(), connecting).value();
    jobs = client->create_queue("jobs").value();
    std::cout << "ready\n" << std::flush;
  }

  ~TlsServices() {
    // Connections keep arriving during this slow destructor, which runs after OpenSSL's exit handler.
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    if (jobs) std::cout << "last send: " << name_of(jobs->send("last").error().code) << '\n';
  }

  std::optional<peerq::Node> node;
  std::optional<peerq::Server> server;
#ifdef PEERQ_TEST_HTTP
  std::optional<peerq::HttpServer> http;
#endif
  std::optional<peerq::Client> client;
  std::optional<peerq::Queue> jobs;
};

TlsServices global_services;

}  // namespace

int main(int count, char** arguments) try {
  if (count != 3) return 2;
  if (std::string_view(arguments[2]) == "application") OPENSSL_init_ssl(0, nullptr);
  TlsServices local_services;
  TlsServices& services = std::string_view(arguments[1]) == "global" ? global_services : local_services;
  services.start();
  std::cin.get();
  std::exit(0);
} catch (const peerq::BadResult& failure) {
  std::cout << failure.what() << '\n';
  return 1;
}
