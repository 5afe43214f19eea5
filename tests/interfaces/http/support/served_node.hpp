#pragma once
// A real node in a temporary directory, with an HTTP server on a free loopback port.

#include <cstdint>
#include <string>
#include <string_view>

#include "interfaces/http/support/test_client.hpp"
#include "peerq/http.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

/// Returns the port of an address such as `http://127.0.0.1:9324`.
std::uint16_t http_port(std::string_view address);

struct ServedNode {
  /// `node_options.data_dir` is filled in. Pass `{.insecure = true}` to have any credentials accepted.
  explicit ServedNode(const HttpOptions& options = {}, NodeOptions node_options = {});

  /// Such as `http://127.0.0.1:40123`.
  const std::string& url() const { return server.addresses().front(); }
  std::uint16_t port() const { return http_port(url()); }
  /// The value of the `Host` header that a client sends, such as `127.0.0.1:40123`.
  std::string host() const { return "127.0.0.1:" + std::to_string(port()); }

  HttpClient connect() const { return HttpClient(port()); }
  /// Each of these uses a new connection.
  HttpReply request(const HttpRequest& sent) const { return connect().request(sent); }
  HttpReply get(std::string target, HttpHeaders headers = {}) const;
  HttpReply post(std::string target, std::string body, HttpHeaders headers = {}) const;

  TemporaryDirectory directory;
  Node node;
  HttpServer server;
};

}  // namespace peerq::test
