#pragma once
// Warns before the certificate of a server expires, and reports that time to the node's meters.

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

  /// Call it whenever the listeners have changed, and at last with none.
  void check(Listeners listeners);
  /// Checks every few seconds, because the files can be replaced.
  void poll(Listeners listeners);

 private:
  const node::Environment& environment_;
  SteadyTime check_at_;
  /// The expiry that the last check found, and when it may next be logged.
  WallTime until_ = WallTime::never();
  WallTime log_at_;
};

}  // namespace peerq::remote
