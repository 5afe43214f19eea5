#pragma once
// A delta keeps payloads where they are, in their log entries, so storing one takes no allocation and no
// copy. One payload can then keep a whole entry in memory, so the budget counts entries instead of payloads.

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <utility>

#include "peerq/base/bytes.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::storage {

/// Counts the buffers that the payloads of one delta level keep in memory.
/// **Thread** one at a time; the payloads may be released on any.
class RetainedEntries {
 public:
  /// Returns `payload` with an owner that counts its buffer: `entry` if it lies there, otherwise itself.
  /// A small part of a large entry is copied, because readers may keep it after the delta is gone.
  SharedBytes retain(const SharedBytes& payload, Bytes entry) {
    const bool is_inside = contains(entry, payload.bytes());
    if (is_inside && entry.size() > std::max(shared_entry_max, 2 * payload.size())) {
      const SharedBytes copy = SharedBytes::copy(payload.bytes());
      return {std::make_shared<Buffer>(copy, total_), copy.bytes()};
    }
    std::shared_ptr<Buffer> buffer = is_inside && entry.data() == last_start_ ? last_.lock() : nullptr;
    if (buffer == nullptr) {
      buffer = std::make_shared<Buffer>(is_inside ? payload.slice(entry) : payload, total_);
      last_ = buffer;
      last_start_ = is_inside ? entry.data() : nullptr;
    }
    return {std::move(buffer), payload.bytes()};
  }

  /// The size of all buffers of which a payload is still in use, here or by a reader.
  std::size_t bytes() const noexcept { return total_->load(std::memory_order_relaxed); }

 private:
  using Total = std::shared_ptr<std::atomic<std::size_t>>;

  /// Adds a buffer to the total for as long as it exists.
  class Buffer {
   public:
    Buffer(SharedBytes bytes, Total total) noexcept : bytes_(std::move(bytes)), total_(std::move(total)) {
      total_->fetch_add(bytes_.size() + buffer_overhead, std::memory_order_relaxed);
    }
    ~Buffer() { total_->fetch_sub(bytes_.size() + buffer_overhead, std::memory_order_relaxed); }
    Buffer(const Buffer&) = delete;
    Buffer& operator=(const Buffer&) = delete;

   private:
    SharedBytes bytes_;
    Total total_;
  };

  static constexpr std::size_t shared_entry_max = 2 * limits::entry_size_aim;
  /// The reference counts and allocation headers of a buffer and its `Buffer`.
  static constexpr std::size_t buffer_overhead = 128;

  static bool contains(Bytes whole, Bytes part) noexcept {
    const std::less<const std::byte*> less;
    return !less(part.data(), whole.data()) && less(part.data(), whole.data() + whole.size());
  }

  Total total_ = std::make_shared<std::atomic<std::size_t>>(0);
  /// The buffer of the last payload, and where it begins if it is an entry.
  std::weak_ptr<Buffer> last_;
  const std::byte* last_start_ = nullptr;
};

}  // namespace peerq::storage
