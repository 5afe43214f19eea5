#pragma once
// A receipt is the text form of a lease. Its seal, a MAC, prevents it from being guessed or used for another
// queue or principal. There are two implementations (lib/adapters/security). The server's has the key for
// libsodium's short-input MAC. The client's has no key: it formats and parses the same text with the seals
// that the server sent.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/ids.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::port {

/// The contents of a receipt.
struct ReceiptParts {
  QueueId queue;
  engine::LeaseRef lease;
  std::uint32_t epoch = 0;
  PrincipalId principal;
  /// The MAC. `open` sets it, and the client's `seal` writes it to the receipt.
  std::uint64_t seal = 0;

  friend bool operator==(const ReceiptParts&, const ReceiptParts&) = default;
};

/// **Thread** any.
class ReceiptSealer {
 public:
  virtual ~ReceiptSealer() = default;
  /// Returns the receipt, of at most 128 printable characters (S59).
  virtual std::string seal(const ReceiptParts& parts) const = 0;
  /// Returns only the MAC. The server computes it and ignores `parts.seal`; the client returns `parts.seal`.
  virtual std::uint64_t seal_of(const ReceiptParts& parts) const = 0;
  /// Parses a receipt. Returns nothing if it is malformed or its MAC is wrong. The client cannot verify the
  /// MAC and leaves that to the server.
  virtual std::optional<ReceiptParts> open(std::string_view receipt) const = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
