#pragma once
// An HTTP/1.1 server that passes every request to one handler. It knows nothing about queues.

#include <memory>
#include <string>
#include <vector>

#include "http/handler.hpp"
#include "http/refusal_log.hpp"
#include "http/server/limits.hpp"
#include "peerq/http.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::http {

/// A request whose `Respond` is destroyed without a call, as by an exception, is answered with status 500.
class WebServer {
 public:
  /// The handler must exist until `close` has returned. **Errors** as for `HttpServer::start`.
  static Result<std::unique_ptr<WebServer>> start(
      const std::vector<std::string>& addresses, const HttpOptions& options, Handler& handler,
      std::shared_ptr<Observer> log, const server::SizeLimits& limits = {},
      std::shared_ptr<RefusalLog> refusals = std::make_shared<RefusalLog>());
  /// Closes the server.
  virtual ~WebServer() = default;

  virtual const std::vector<std::string>& addresses() const noexcept = 0;
  virtual std::size_t connections() const noexcept = 0;
  /// Returns what reports the certificate of the https:// addresses, or null if there are none. It may
  /// outlive the server.
  virtual std::unique_ptr<port::Listener> certificate() const = 0;
  /// Triggers every `Request::stop`, and returns when all requests are answered and all connections closed.
  /// **Thread** one at a time, and not from the handler.
  virtual void close() = 0;
  /// As `port::Transport::cover_own_address`, for the https:// addresses.
  virtual void cover_own_address(const std::string& address) = 0;
};

}  // namespace peerq::http
