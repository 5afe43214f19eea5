#pragma once
// Encodes and decodes messages and log entries. The only implementation uses Cap'n Proto (lib/adapters/wire).
// The formats are in docs/contributing/wire_formats.md.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/subject.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::port {

struct AttributeView {
  std::string_view key;
  Bytes value;
};

/// The parts of a message that only the producer and the consumer read.
struct MessageParts {
  Bytes body;
  std::span<const AttributeView> attributes;
  std::string_view reply_to;
  Bytes correlation_id;
};

/// A decoded message. The views point into its bytes, which the caller must keep alive.
struct MessageView {
  Bytes body;
  std::vector<AttributeView> attributes;
  std::string_view reply_to;
  Bytes correlation_id;
};

/// Returns an empty view if the message has no subject.
inline std::string_view subject_in(const MessageView& message) noexcept {
  for (const AttributeView& attribute : message.attributes) {
    if (attribute.key == subject_attribute) return as_text(attribute.value);
  }
  return {};
}

/// Returns the size that counts against the limits: the body and the attributes (S13).
inline std::size_t counted_size(const MessageParts& parts) noexcept {
  std::size_t size = parts.body.size();
  for (const auto& attribute : parts.attributes) size += attribute.key.size() + attribute.value.size();
  return size;
}

/// Decodes log entries. The views point into the entry's bytes and into memory that the decoder owns.
/// Decoding again invalidates the previous views and reuses that memory.
class EntryDecoder {
 public:
  virtual ~EntryDecoder() = default;
  /// The view is valid until the next `decode`. **Errors** version_mismatch (newer format, S53), corrupt.
  virtual Result<engine::EntryView> decode(SharedBytes bytes) = 0;
};

/// Encodes and decodes messages and entries. **Thread** any; each decoder by one thread at a time.
class Codec {
 public:
  virtual ~Codec() = default;

  /// Encodes a message, with its checksum, as one opaque, 8-byte aligned segment.
  virtual SharedBytes make_message(const MessageParts& parts) const = 0;

  /// Checks the structure, bounds and checksum, and returns the parts. **Errors** message_invalid.
  virtual Result<MessageView> read_message(const SharedBytes& message) const = 0;

  /// Encodes one log entry. The payloads are copied into it unchanged.
  virtual SharedBytes encode_entry(const engine::EntryHeader& header,
                                   std::span<const engine::Command> commands) const = 0;

  virtual std::unique_ptr<EntryDecoder> make_decoder() const = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
