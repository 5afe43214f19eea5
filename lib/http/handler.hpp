#pragma once
// The interface between the HTTP server and the parts that answer its requests.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/unique_function.hpp"

namespace peerq::http {

using Headers = std::vector<std::pair<std::string, std::string>>;

/// Runs a task on a request's I/O thread; the task must not block. Any thread may call its own copy of this
/// function until the request has been answered.
using PostTask = std::function<void(UniqueFunction<void()>)>;

struct Request {
  std::string method = {};
  /// The path and the query (without `?`) as they were sent, still percent-encoded.
  std::string path = {};
  std::string query = {};
  /// In the order in which they were sent. Names are in lower case.
  Headers headers = {};
  std::string body = {};
  /// The connection uses TLS.
  bool encrypted = false;
  /// The client's IP address, and whether that is a loopback address.
  std::string client_address = {};
  bool from_loopback = false;
  /// Stopped when the client disconnects or the server closes.
  std::stop_token stop = {};
  PostTask post = {};

  /// Returns the first header of this lower-case name, or an empty view.
  std::string_view header(std::string_view name) const noexcept {
    for (const auto& [key, value] : headers) {
      if (key == name) return value;
    }
    return {};
  }
};

struct Response {
  unsigned status = 200;
  std::string content_type = {};
  std::string body = {};
  /// The server adds `Content-Length`, `Date` and `Connection`, and removes control characters from values.
  Headers headers = {};
  /// If set, it is called, on any thread, when the response could not be written to the client.
  UniqueFunction<void()> undelivered = {};
};

/// Sends the response. It is called exactly once, on any thread, and never blocks.
using Respond = UniqueFunction<void(Response)>;

/// The limit for the routes that anyone may call, none of which needs a large body.
inline constexpr std::size_t open_route_body_bytes_max = std::size_t{16} << 10;

/// What a handler decides from a request's headers alone.
struct Screening {
  /// If set, the server sends it, discards the body and closes the connection.
  std::optional<Response> refusal = {};
  /// A larger body gets status 413.
  std::size_t body_bytes_max = SIZE_MAX;
};

/// **Thread** any; both functions run on an I/O thread and must not block.
class Handler {
 public:
  virtual ~Handler() = default;
  /// Called once before the server waits for the rest of a body. A request that arrives in one piece goes
  /// straight to `handle`, which must therefore make all checks itself.
  virtual Screening screen(const Request& /*head*/) { return {}; }
  virtual void handle(Request request, Respond respond) = 0;
};

}  // namespace peerq::http
