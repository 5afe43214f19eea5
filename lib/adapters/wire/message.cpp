#include "adapters/wire/message.hpp"

#include <message.capnp.h>

#include <algorithm>
#include <array>
#include <optional>

#include "adapters/wire/segment.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::wire {

namespace {

using schema::Message;

// Word 0 is the root pointer, word 1 the checksum, then pointers and what they point to.
constexpr std::size_t checksum_word = 1;
constexpr std::size_t checked_from = 2;

bool has_extras(const port::MessageParts& parts) noexcept {
  return !parts.attributes.empty() || !parts.reply_to.empty() || !parts.correlation_id.empty();
}

std::size_t extras_words(const port::MessageParts& parts) noexcept {
  std::size_t words =
      schema_words<Message::Extras> + text_words(parts.reply_to) + words_of(parts.correlation_id.size());
  words += list_words<Message::Attribute>(parts.attributes.size());
  for (const auto& attribute : parts.attributes) {
    words += text_words(attribute.key) + words_of(attribute.value.size());
  }
  return words;
}

void write_extras(Message::Extras::Builder extras, const port::MessageParts& parts) {
  if (!parts.reply_to.empty()) {
    fill(extras.initReplyTo(list_size(parts.reply_to)), as_bytes(parts.reply_to));
  }
  if (!parts.correlation_id.empty()) extras.setCorrelationId(to_data(parts.correlation_id));
  if (parts.attributes.empty()) return;
  auto attributes = extras.initAttributes(list_size(parts.attributes));
  for (unsigned i = 0; i < attributes.size(); ++i) {
    const auto& [key, value] = parts.attributes[i];
    auto attribute = attributes[i];
    if (!key.empty()) fill(attribute.initKey(list_size(key)), as_bytes(key));
    if (!value.empty()) attribute.setValue(to_data(value));
  }
}

std::uint64_t word_at(Bytes message, std::size_t index) noexcept {
  std::uint64_t word = 0;
  std::memcpy(&word, message.data() + index * word_size, word_size);
  return word;
}

/// Everything but the checksum itself counts. Multiplying by an odd number loses nothing of the root pointer.
std::uint64_t seal(Bytes message) noexcept {
  return checksum(0, message.subspan(checked_from * word_size)) ^
         (word_at(message, 0) * 0x9e37'79b9'7f4a'7c15);
}

/// The root is the struct that follows its pointer, with at least the checksum in it.
bool has_own_root(std::uint64_t pointer) noexcept {
  return static_cast<std::uint32_t>(pointer) == 0 && static_cast<std::uint16_t>(pointer >> 32) > 0;
}

/// A plain message has a body and no extras. Most messages are plain, and Cap'n Proto's builder and reader
/// would take longer than copying and hashing the body. Its head is the root pointer, the checksum, the
/// pointer to the body, and a null pointer.
using PlainHead = std::array<std::uint64_t, 1 + schema_words<Message>>;
static_assert(schema_words<Message> == 3);

PlainHead plain_head(std::uint64_t sum, std::uint64_t body_size) noexcept {
  constexpr std::uint64_t root = std::uint64_t{1} << 32 | std::uint64_t{2} << 48;
  return {root, sum, byte_list_pointer(1, body_size), 0};
}

SharedBytes make_plain(Bytes body) {
  auto [message, room] = SharedBytes::allocate(sizeof(PlainHead) + words_of(body.size()) * word_size);
  std::memcpy(room.data(), plain_head(0, body.size()).data(), sizeof(PlainHead));
  copy_padded(body, room.data() + sizeof(PlainHead));
  const std::uint64_t sum = seal(room);
  std::memcpy(room.data() + checksum_word * word_size, &sum, word_size);
  return std::move(message);
}

/// The body, if the message is laid out exactly as `make_plain` does it.
std::optional<Bytes> plain_body(Bytes message) noexcept {
  if (message.size() <= sizeof(PlainHead)) return std::nullopt;
  const std::uint64_t size = word_at(message, checked_from) >> 35;
  const Bytes rest = message.subspan(sizeof(PlainHead));
  const PlainHead head = plain_head(word_at(message, checksum_word), size);
  if (words_of(size) * word_size != rest.size() ||
      std::memcmp(message.data(), head.data(), sizeof(head)) != 0)
    return std::nullopt;
  return rest.first(size);
}

bool printable(std::string_view key) noexcept {
  return std::all_of(key.begin(), key.end(), [](char c) { return c >= 0x20 && c <= 0x7e; });
}

Error invalid(std::string_view what) {
  return {errc::message_invalid, std::string("invalid message: ").append(what)};
}

Result<port::MessageView> read_parts(Message::Reader root) {
  port::MessageView view;
  view.body = from_data(root.getBody());
  if (!root.hasExtras()) return view;
  const auto extras = root.getExtras();
  view.reply_to = from_text(extras.getReplyTo());
  view.correlation_id = from_data(extras.getCorrelationId());
  if (view.reply_to.size() > limits::queue_name_size_max) return invalid("reply_to is too long");
  if (view.correlation_id.size() > limits::correlation_id_size_max)
    return invalid("correlation_id is too long");

  const auto attributes = extras.getAttributes();
  if (attributes.size() > limits::attributes_max) return invalid("too many attributes");
  view.attributes.reserve(attributes.size());
  for (const auto& attribute : attributes) {
    const auto key = from_text(attribute.getKey());
    if (key.empty() || key.size() > limits::attribute_key_size_max || !printable(key)) {
      return invalid("an attribute key is empty, too long or not printable");
    }
    view.attributes.push_back({key, from_data(attribute.getValue())});
  }
  return view;
}

}  // namespace

SharedBytes make_message(const port::MessageParts& parts) {
  // Beyond this a Cap'n Proto list could not count the bytes; the limits are far below.
  PEERQ_ASSERT(parts.body.size() < (std::size_t{1} << 28));
  const bool extras = has_extras(parts);
  if (!extras && !parts.body.empty()) return make_plain(parts.body);
  const std::size_t head = 1 + schema_words<Message> + (extras ? extras_words(parts) : 0);

  Segment segment(head + words_of(parts.body.size()), head);
  auto root = segment.builder().initRoot<Message>();
  if (extras) write_extras(root.initExtras(), parts);
  // Last, because only what comes before the body was zeroed.
  if (!parts.body.empty()) {
    fill_unzeroed(root.initBody(list_size(parts.body)), parts.body);
  }
  SharedBytes message = segment.finish();
  root.setChecksum(seal(message.bytes()));
  return message;
}

Result<port::MessageView> read_message(const SharedBytes& message) {
  const Bytes bytes = message.bytes();
  if (!is_segment(bytes) || bytes.size() < checked_from * word_size)
    return invalid("wrong size or alignment");
  if (!has_own_root(word_at(bytes, 0))) return invalid("wrong root pointer");
  if (word_at(bytes, checksum_word) != seal(bytes)) return invalid("checksum mismatch");
  if (const auto body = plain_body(bytes)) {
    port::MessageView view;
    view.body = *body;
    return view;
  }
  return guarded(errc::message_invalid, "invalid message", [&]() -> Result<port::MessageView> {
    SegmentReader reader(bytes);
    return read_parts(reader.root<Message>());
  });
}

}  // namespace peerq::wire
