#pragma once
// Non-owning (`Bytes`) and reference-counted (`SharedBytes`) byte ranges.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq {

/// A non-owning view of bytes.
using Bytes = std::span<const std::byte>;

/// Views a string as bytes, without copying.
inline Bytes as_bytes(std::string_view text) noexcept {
  return std::as_bytes(std::span<const char>(text.data(), text.size()));
}

/// Views bytes as a string, without copying.
inline std::string_view as_text(Bytes bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

inline bool equal(Bytes a, Bytes b) noexcept {
  return a.size() == b.size() && (a.empty() || std::memcmp(a.data(), b.data(), a.size()) == 0);
}

/// An immutable range within a reference-counted buffer. Copies share the buffer and never copy bytes.
///
/// A buffer from `allocate` is 8-byte aligned, as Cap'n Proto requires.
/// **Thread** different copies may be used from different threads.
class SharedBytes {
 public:
  SharedBytes() = default;

  SharedBytes(std::shared_ptr<const void> owner, Bytes view) noexcept
      : owner_(std::move(owner)), view_(view) {}

  /// Returns a new buffer of `size` bytes and a writable view of it. Fill the buffer before sharing it.
  static std::pair<SharedBytes, std::span<std::byte>> allocate(std::size_t size) {
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>((size + 7) / 8);
    auto* data = reinterpret_cast<std::byte*>(words.get());
    return {SharedBytes(std::move(words), Bytes(data, size)), std::span<std::byte>(data, size)};
  }

  static SharedBytes copy(Bytes from) {
    auto [shared, room] = allocate(from.size());
    if (!from.empty()) std::memcpy(room.data(), from.data(), from.size());
    return shared;
  }

  Bytes bytes() const noexcept { return view_; }
  std::size_t size() const noexcept { return view_.size(); }
  bool empty() const noexcept { return view_.empty(); }

  /// Returns the range `part`, which must lie within the buffer, sharing ownership.
  SharedBytes slice(Bytes part) const noexcept { return {owner_, part}; }

  /// Returns the number of owners of the buffer; approximate while other threads copy it.
  long use_count() const noexcept { return owner_.use_count(); }

 private:
  std::shared_ptr<const void> owner_;
  Bytes view_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
