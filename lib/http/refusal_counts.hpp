#pragma once
// How many SQS requests a server has refused. The SQS API counts them, and /metrics reads them.

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace peerq::http {

/// **Thread** any.
class RefusalCounts {
 public:
  /// By error code. A code that has not occurred is absent.
  using Counts = std::map<std::string, std::uint64_t>;

  void add(std::string_view code) {
    const std::lock_guard lock(mutex_);
    ++counts_[std::string(code)];
  }

  Counts read() const {
    const std::lock_guard lock(mutex_);
    return counts_;
  }

 private:
  mutable std::mutex mutex_;
  Counts counts_;
};

}  // namespace peerq::http
