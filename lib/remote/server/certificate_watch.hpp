#pragma once
// Logs a warning before a server's certificate expires, and reports the expiry time to the node's meters.

#include <chrono>
#include <memory>
#include <span>

#include "call/service.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

inline constexpr auto certificate_check_interval = std::chrono::seconds(5);

/// **Thread** one at a time.
class CertificateWatch {
 public:
  using Listeners = std::span<const std::unique_ptr<port::Listener>>;

  explicit CertificateWatch(const node::Environment& environment) noexcept : environment_(environment) {}

  /// Checks the listeners' certificates now. Call this whenever the listeners have changed, and with an empty
  /// list when the server stops listening.
  void check(Listeners listeners);
  /// Repeats `check` every few seconds, because the certificate files can be replaced.
  void poll(Listeners listeners);

 private:
  const node::Environment& environment_;
  SteadyTime check_at_;
  /// The earliest expiry that the last check found.
  WallTime until_ = WallTime::never();
  /// The time at which a warning may next be logged.
  WallTime log_at_;
};

}  // namespace peerq::remote
