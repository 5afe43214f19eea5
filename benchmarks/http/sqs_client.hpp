#pragma once
// A minimal HTTP and SQS client for generating load. It shares no code with the server.

#include <array>
#include <cstddef>
#include <ctime>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/users.hpp"
#include "support/raw_socket.hpp"

namespace peerq::bench {

/// One blocking connection to a server on this machine. **Errors** the members throw CannotMeasure.
class HttpConnection {
 public:
  explicit HttpConnection(const std::string& address);

  void write(std::string_view request);
  /// Waits for a response, which must have status 200. Its body is valid until the next call.
  std::string_view read();
  /// Makes a call as the dashboard's script does, and returns the result of `read`.
  std::string_view call_dashboard(std::string_view name, std::string_view arguments);
  /// Whether the server has sent anything, or has closed the connection.
  bool is_readable() const;

 private:
  void read_more();

  test::RawSocket socket_;
  std::string buffer_;
  /// The part of `buffer_` that holds the current response.
  std::size_t filled_ = 0;
};

/// Builds requests of the JSON protocol with Signature V4. Like an SDK, it reuses only the signing key.
/// **Thread** one at a time.
class SqsSigner {
 public:
  SqsSigner(const std::string& address, AccessKey key);

  std::string request(std::string_view action, std::string_view body);

 private:
  void set_time(std::time_t now);

  std::string host_;
  AccessKey key_;
  /// The second for which the fields below were computed.
  std::time_t second_ = 0;
  std::string timestamp_;
  std::string scope_;
  std::array<char, 32> signing_key_ = {};
};

/// The values of all string members called `name`, which must not contain an escaped quote.
std::vector<std::string_view> json_strings(std::string_view json, std::string_view name);

}  // namespace peerq::bench
