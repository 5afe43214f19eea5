// An HTTP server that listens before its node is open.

#include <catch2/catch_test_macros.hpp>

#include "interfaces/http/support/served_node.hpp"

namespace peerq::test {

TEST_CASE("http monitoring: probes are answered before there is a node, and everything else afterwards") {
  const TemporaryDirectory directory;
  Node node = Node::open({.data_dir = directory.inside("data")}).value();
  HttpServer server = HttpServer::listen({"http://127.0.0.1:0"}, {.insecure = true}).value();
  HttpClient client(http_port(server.addresses().front()));
  CHECK(client.request({.target = "/healthz"}).status == 200);
  CHECK(client.request({.target = "/readyz"}).status == 503);
  server.set_readiness({.alive = true, .reason = "waiting for a friend"});
  CHECK(client.request({.target = "/readyz"}).body == "waiting for a friend\n");
  server.set_readiness({.alive = true, .ready = true});
  CHECK(client.request({.target = "/readyz"}).status == 200);
  for (const char* target : {"/metrics", "/ui/", "/?Action=ListQueues"})
    CHECK(client.request({.target = target}).status == 503);

  REQUIRE(server.serve(node));
  CHECK(client.request({.target = "/?Action=ListQueues"}).status == 200);
  CHECK(server.serve(node).error() == errc::invalid_argument);
  server.set_readiness({});
  CHECK(client.request({.target = "/readyz"}).status == 200);
  server.close();
  CHECK(server.serve(node).error() == errc::closed);
}

TEST_CASE("a starting server answers the probes below its public path too") {
  HttpOptions options{.insecure = true};
  options.public_url = "http://localhost/queues/";
  HttpServer server = HttpServer::listen({"http://127.0.0.1:0"}, options).value();
  HttpClient client(http_port(server.addresses().front()));
  CHECK(client.request({.target = "/queues/healthz"}).status == 200);
  CHECK(client.request({.target = "/healthz"}).status == 200);
  CHECK(client.request({.target = "/queues/readyz"}).status == 503);
  server.set_readiness({.alive = true, .ready = true});
  CHECK(client.request({.target = "/queues/readyz"}).status == 200);
  CHECK(client.request({.target = "/queues/metrics"}).status == 503);
}

}  // namespace peerq::test
