#pragma once
// A web server on a loopback port with a handler that the tests control.

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "http/server/web_server.hpp"
#include "integration/support/recorded_log.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Answers with "METHOD PATH QUERY BODY", and with the request's headers behind "x-". It throws for /throw,
/// and leaves /hold to the test.
class EchoServer final : http::Handler {
 public:
  struct Held {
    std::stop_token stop;
    http::Respond respond;
    http::PostTask post;
  };

  /// No timeout ends a test's connection unless the test sets one.
  static HttpOptions patient(HttpOptions options = {}) {
    options.client_timeout = options.idle_timeout = std::chrono::hours(1);
    return options;
  }

  explicit EchoServer(const HttpOptions& options = patient(), const http::server::SizeLimits& limits = {}) {
    const char* const address = options.tls.key_file.empty() ? "http://127.0.0.1:0" : "https://127.0.0.1:0";
    server = http::WebServer::start({address}, options, *this, log, limits).value();
  }
  ~EchoServer() override {
    {
      const std::lock_guard lock(mutex_);
      held_.clear();
    }
    server->close();
  }

  HttpClient connect(const HttpClientTls& tls = {}) const {
    return HttpClient(http_port(server->addresses().front()), tls);
  }

  HttpReply exchange(std::string_view bytes) const {
    HttpClient client = connect();
    return client.send_bytes(bytes) ? client.receive() : HttpReply();
  }

  /// Waits for a request to /hold.
  Held take_held() {
    Held taken;
    const bool has_arrived = eventually([&] {
      const std::lock_guard lock(mutex_);
      if (held_.empty()) return false;
      taken = std::move(held_.back());
      held_.pop_back();
      return true;
    });
    if (!has_arrived) throw std::runtime_error("no request to /hold arrived");
    return taken;
  }

  const std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  std::unique_ptr<http::WebServer> server;

 private:
  void handle(http::Request request, http::Respond respond) override {
    if (request.path == "/throw") throw std::runtime_error("thrown by the test");
    if (request.path == "/hold") {
      const std::lock_guard lock(mutex_);
      held_.push_back({request.stop, std::move(respond), request.post});
      return;
    }
    http::Response response{.body = request.method + " " + request.path + " " + request.query + " " +
                                    request.body};
    for (const auto& [name, value] : request.headers) response.headers.emplace_back("x-" + name, value);
    response.headers.emplace_back("client", request.client_address +
                                                (request.from_loopback ? " loopback" : "") +
                                                (request.encrypted ? " encrypted" : ""));
    respond(std::move(response));
  }

  std::mutex mutex_;
  std::vector<Held> held_;
};

}  // namespace peerq::test
