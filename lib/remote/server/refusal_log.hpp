#pragma once
// Why clients were turned away, for the host's log: those who have not logged in are told no more than an
// error's name.

#include <cstdint>
#include <memory>
#include <mutex>
#include <string_view>

#include "node/service.hpp"

namespace peerq::remote {

/// Everybody who reaches an address can make it write lines. So there are few in a time, the rest is counted,
/// and what a client has said is escaped and cut.
/// **Thread** any.
class RefusalLog {
 public:
  explicit RefusalLog(std::shared_ptr<node::Service> service) noexcept : service_(std::move(service)) {}

  /// `address`: of the client, if it is known. `user`: who it said to be, if it came so far.
  void record(std::string_view address, std::string_view user, const Error& why);
  /// From time to time: tells how many lines were left out.
  void poll();

 private:
  bool may_write();

  const std::shared_ptr<node::Service> service_;
  std::mutex mutex_;
  SteadyTime interval_start_;
  std::uint32_t written_ = 0;
  std::uint64_t suppressed_ = 0;
};

}  // namespace peerq::remote
