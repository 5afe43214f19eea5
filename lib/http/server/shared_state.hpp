#pragma once
// What the listeners and connections of one server share.

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>

#include "http/handler.hpp"
#include "http/refusal_log.hpp"
#include "http/server/limits.hpp"
#include "http/server/upload_table.hpp"
#include "http/server/usage.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::http::server {

using SteadyClock = std::chrono::steady_clock;

/// Only the counters and the tables change after the start. **Thread** any.
struct SharedState {
  /// Valid while the I/O threads run.
  Handler* handler = nullptr;
  std::shared_ptr<Observer> log;
  std::shared_ptr<RefusalLog> refusals;
  SizeLimits limits;
  std::chrono::milliseconds client_timeout{};
  std::chrono::milliseconds idle_timeout{};
  /// The option of that name, or less if the process has too few descriptors.
  std::size_t max_connections = 0;
  std::string public_host;

  /// Open connections within the limit, and those beyond it that are being refused.
  std::atomic<std::size_t> connections = 0;
  std::atomic<std::size_t> surplus_connections = 0;
  /// Counts towards `SizeLimits::buffered_bytes`.
  std::atomic<std::size_t> buffered_bytes = 0;
  UploadTable uploads;
  /// Only the listeners use it.
  AddressTable addresses;
};

}  // namespace peerq::http::server
