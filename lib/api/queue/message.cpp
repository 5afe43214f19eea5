#include "peerq/message.hpp"

#include <fmt/format.h>

#include <charconv>

#include "peerq/engine/wording.hpp"

namespace peerq {

std::string to_string(const MessageId& id) {
  return fmt::format("{:016x}{:016x}", id.incarnation.value, id.sequence.value);
}

Result<MessageId> parse_message_id(std::string_view text) {
  std::string digits(text);
  // The SQS API shows an id in the form of a UUID.
  if (text.size() == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-')
    std::erase(digits, '-');
  const auto half = [&digits](std::size_t from, std::uint64_t& out) {
    const char* first = digits.data() + from;
    const auto [end, error] = std::from_chars(first, first + 16, out, 16);
    return error == std::errc() && end == first + 16;
  };
  MessageId id;
  if (digits.size() != 32 || !half(0, id.incarnation.value) || !half(16, id.sequence.value)) {
    return Error(errc::invalid_argument,
                 engine::in_quotes(text) + " is not a message id, which has 32 hexadecimal digits");
  }
  return id;
}

}  // namespace peerq
