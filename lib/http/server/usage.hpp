#pragma once
// Accounts for what each connection and each client address holds, so that none can take all of it.

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>

#include "http/server/limits.hpp"

namespace peerq::http::server {

/// One connection's part of a sum of bytes. It must be set to 0 when the connection closes.
class ByteShare {
 public:
  ByteShare(std::atomic<std::size_t>& sum, std::size_t limit) noexcept : sum_(sum), limit_(limit) {}

  /// Returns false if the share has grown and the sum now exceeds the limit. A share that is alone may exceed
  /// it, because the largest message could otherwise never be delivered.
  bool set(std::size_t bytes) noexcept {
    const std::size_t before = counted(std::exchange(bytes_, bytes));
    const std::size_t after = counted(bytes);
    if (after > before) return (sum_ += after - before) <= std::max(limit_, after);
    if (after < before) sum_ -= before - after;
    return true;
  }
  std::size_t bytes() const noexcept { return bytes_; }

 private:
  static std::size_t counted(std::size_t bytes) noexcept { return bytes - std::min(bytes, uncounted_bytes); }

  std::atomic<std::size_t>& sum_;
  const std::size_t limit_;
  std::size_t bytes_ = 0;
};

/// The sums over the connections of one client address. **Thread** any.
struct AddressUsage {
  std::atomic<std::size_t> connections = 0;
  /// Requests that have not been passed to the handler yet.
  std::atomic<std::size_t> request_bytes = 0;
  std::atomic<std::size_t> response_bytes = 0;
};

/// **Thread** that of the listeners.
class AddressTable {
 public:
  /// An address is remembered for as long as one of its connections keeps the result.
  std::shared_ptr<AddressUsage> usage_of(const std::string& address) {
    if (entries_.size() > 2 * size_after_cleanup_) {
      std::erase_if(entries_, [](const auto& entry) { return entry.second.expired(); });
      size_after_cleanup_ = entries_.size();
    }
    std::weak_ptr<AddressUsage>& known = entries_[address];
    std::shared_ptr<AddressUsage> usage = known.lock();
    if (usage == nullptr) {
      usage = std::make_shared<AddressUsage>();
      known = usage;
    }
    return usage;
  }

 private:
  std::unordered_map<std::string, std::weak_ptr<AddressUsage>> entries_;
  std::size_t size_after_cleanup_ = 0;
};

}  // namespace peerq::http::server
