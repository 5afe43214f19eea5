#pragma once
// Receipts: the text form of a lease, sealed so that it can be neither guessed nor moved to another queue or
// principal. Two implementations (lib/security): the server's, which has the key of libsodium's short-input
// MAC, and the client's, which has not: it makes and takes apart the same text, with seals that the server
// gave.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/ids.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::port {

/// What a receipt says.
struct ReceiptParts {
  QueueId queue;
  engine::LeaseRef lease;
  std::uint32_t epoch = 0;
  PrincipalId principal;
  /// Filled by `open`; what a client's `seal` writes.
  std::uint64_t seal = 0;

  friend bool operator==(const ReceiptParts&, const ReceiptParts&) = default;
};

/// **Thread** any.
class ReceiptSealer {
 public:
  virtual ~ReceiptSealer() = default;
  /// At most 128 printable characters (S59).
  virtual std::string seal(const ReceiptParts& parts) const = 0;
  /// The seal alone; `parts.seal` does not count.
  virtual std::uint64_t seal_of(const ReceiptParts& parts) const = 0;
  /// None when the text is malformed or was not sealed here. A client cannot know the latter: the server
  /// looks at the seal.
  virtual std::optional<ReceiptParts> open(std::string_view receipt) const = 0;
};

}  // namespace peerq::port
