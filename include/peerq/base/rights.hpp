#pragma once
// A user's rights on a queue, and the public key with which a user logs in. See "Users and rights" in
// docs/rules/README.md.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace peerq {

/// One right on a queue. The values are stored on disk: never change or reuse one.
enum class Right : std::uint8_t {
  send = 1,
  receive = 2,  ///< receive and settle
  manage = 4,   ///< create, update, delete, purge, pause, kick, retry, redrive, cancel, groups, schedules
  look = 8,     ///< peek, list, statistics, explain
  monitor = 16  ///< statistics and metrics, but no messages; `look` includes it
};

constexpr std::string_view name_of(Right right) noexcept {
  switch (right) {
    case Right::send: return "send";
    case Right::receive: return "receive";
    case Right::manage: return "manage";
    case Right::look: return "look";
    case Right::monitor: return "monitor";
  }
  return "unknown";
}

/// A set of rights.
class Rights {
 public:
  constexpr Rights() noexcept = default;
  constexpr Rights(Right one) noexcept  // NOLINT(google-explicit-constructor): a right converts to a set
      : bits_(static_cast<std::uint8_t>(one)) {}

  /// Allows everything. It leaves out `monitor`, which adds nothing to `look`.
  static constexpr Rights all() noexcept { return of_bits(0x0f); }
  /// Builds a set from a bit mask, ignoring unknown bits. A mask that has any selects only rights of `all()`,
  /// so `of_bits(0xff)` equals `all()` in every version.
  static constexpr Rights of_bits(std::uint8_t bits) noexcept {
    Rights out;
    out.bits_ = bits <= 0x1f ? bits : bits & 0x0f;
    return out;
  }

  constexpr bool has(Right right) const noexcept { return (bits_ & static_cast<std::uint8_t>(right)) != 0; }
  constexpr bool empty() const noexcept { return bits_ == 0; }
  constexpr std::uint8_t bits() const noexcept { return bits_; }
  constexpr Rights without(Rights others) const noexcept {
    return of_bits(static_cast<std::uint8_t>(bits_ & ~others.bits_));
  }

  friend constexpr Rights operator|(Rights a, Rights b) noexcept { return of_bits(a.bits_ | b.bits_); }
  friend constexpr Rights operator&(Rights a, Rights b) noexcept { return of_bits(a.bits_ & b.bits_); }
  friend constexpr bool operator==(Rights, Rights) noexcept = default;

 private:
  std::uint8_t bits_ = 0;
};

constexpr Rights operator|(Right a, Right b) noexcept { return Rights(a) | Rights(b); }

/// Returns the names separated by commas, such as `send, look`; empty for no rights.
inline std::string to_string(Rights rights) {
  std::string out;
  for (const Right right : {Right::send, Right::receive, Right::manage, Right::look, Right::monitor}) {
    if (rights.has(right)) out.append(out.empty() ? "" : ", ").append(name_of(right));
  }
  return out;
}

/// An Ed25519 public key.
using PublicKey = std::array<std::byte, 32>;

}  // namespace peerq

#include "peerq/base/header_end.ipp"
