#pragma once
// What the listeners of all transports have in common.

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::os {

/// Returns a listener at `address` whose destructor calls `stop`.
inline std::unique_ptr<port::Listener> make_listener(std::string address, Task stop) {
  class Handle final : public port::Listener {
   public:
    Handle(std::string at, Task task) noexcept : address_(std::move(at)), stop_(std::move(task)) {}
    ~Handle() override { stop_(); }
    const std::string& address() const noexcept override { return address_; }

   private:
    const std::string address_;
    Task stop_;
  };
  return std::make_unique<Handle>(std::move(address), std::move(stop));
}

/// Whether a listener may take another descriptor. The last eighth of `ulimit -n`, at most 128, is left to
/// the application and the node's files. The system hands out the lowest free number, so all below it are in
/// use.
inline bool has_descriptor_for_client() noexcept {
  const auto limit = resource_limit(RLIMIT_NOFILE);
  if (!limit) return true;
  const int lowest_free = open_placeholder();
  if (lowest_free < 0) return true;  // `accept` reports the cause
  ::close(lowest_free);
  return static_cast<std::uint64_t>(lowest_free) < *limit - std::min<std::uint64_t>(*limit / 8, 128);
}

/// How long a listener pauses for lack of descriptors or memory. The system does not signal the end of that.
inline constexpr auto accept_retry_interval = std::chrono::milliseconds(100);

/// Logs why a listener does not accept connections, and when it does again. **Thread** one at a time.
class AcceptLog {
 public:
  /// Without an observer, nothing is logged.
  explicit AcceptLog(std::shared_ptr<Observer> observer = nullptr, std::string address = {}) noexcept
      : observer_(std::move(observer)), address_(std::move(address)) {}

  void paused(const std::string& cause) {
    const auto now = std::chrono::steady_clock::now();
    if (!observer_ || now < next_warning_) return;
    next_warning_ = now + warning_interval;
    is_pause_logged_ = true;
    observer_->log(LogLevel::warning, address_ + ": not accepting connections: " + cause);
  }
  void full(std::size_t connections_max) {
    paused("the limit of " + std::to_string(connections_max) + " connections is reached");
  }
  void accepted() {
    if (std::exchange(is_pause_logged_, false))
      observer_->log(LogLevel::info, address_ + ": accepting connections again");
  }

 private:
  /// Anyone who can connect can make a listener pause and resume, so the warnings are rate-limited.
  static constexpr auto warning_interval = std::chrono::seconds(10);

  std::shared_ptr<Observer> observer_;
  std::string address_;
  /// A pause was logged, and no connection has been accepted since.
  bool is_pause_logged_ = false;
  std::chrono::steady_clock::time_point next_warning_{};
};

}  // namespace peerq::os
