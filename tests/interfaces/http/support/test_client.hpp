#pragma once
// A blocking HTTP client for tests. It connects only to 127.0.0.1, and shares no code with the server.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace peerq::test {

using HttpHeaders = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method = "GET";
  std::string target = "/";
  /// `Host` is added unless it is here. `Content-Length` is added unless the method is GET or HEAD.
  HttpHeaders headers = {};
  std::string body = {};
};

struct HttpReply {
  /// 0 if the connection ended, or `wait_limit` passed, without a complete response.
  unsigned status = 0;
  /// Names are in lower case.
  HttpHeaders headers = {};
  std::string body = {};

  /// Returns the first header of this lower-case name, or an empty string.
  std::string header(std::string_view name) const;
};

struct HttpClientTls {
  /// The authority that must have signed the server's certificate. If empty, the client does not use TLS.
  std::string authority_file = {};
  /// The client's own certificate, if any.
  std::string certificate_file = {};
  std::string key_file = {};
  /// The newest version to offer, such as 0x0303 for TLS 1.2; 0 offers all.
  int max_version = 0;
};

/// One connection, which the destructor closes. If connecting fails, every reply has status 0.
class HttpClient {
 public:
  explicit HttpClient(std::uint16_t port, const HttpClientTls& tls = {});
  HttpClient(HttpClient&&) noexcept;
  HttpClient& operator=(HttpClient&&) noexcept;
  ~HttpClient();

  /// Sends the request and waits for its response.
  HttpReply request(const HttpRequest& sent);
  /// Both return false if the connection has ended.
  bool send(const HttpRequest& sent);
  bool send_bytes(std::string_view bytes);
  /// Waits for the next response. The response to a HEAD request has no body.
  HttpReply receive(bool has_body = true);
  /// Waits until the server ends the connection. Returns false if it sends anything, or after `wait_limit`.
  bool wait_for_end();
  /// Whether the server has sent something, or has ended the connection. Does not block.
  bool is_readable() const;
  void close();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace peerq::test
