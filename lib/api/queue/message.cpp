#include "peerq/message.hpp"

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "os/parsing.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq {

namespace {

// A UUID has a fixed version digit and variant digit. The id's own bits in those places move to bits that are
// zero in all but exceptional ids. The variant digit takes the place of the lane, and is `b`, which no lane
// is; so a plain id is never mistaken for a UUID.

struct IdBit {
  bool of_sequence;
  unsigned position;
};

/// The version digit, then the variant digit.
constexpr std::array<IdBit, 8> uuid_fixed_bits{
    {{false, 12}, {false, 13}, {false, 14}, {false, 15}, {true, 60}, {true, 61}, {true, 62}, {true, 63}}};
constexpr unsigned uuid_fixed_value = 0xb4;
/// Set only after 2^25 queue ids, or by a restore from the year 2109 on.
constexpr std::array<IdBit, 8> uuid_spare_bits{
    {{true, 58}, {true, 59}, {false, 25}, {false, 26}, {false, 27}, {false, 28}, {false, 29}, {false, 30}}};
static_assert(limits::lane_count <= uuid_fixed_value >> 4U);

/// Gives the bits the value `replacement`, lowest first, and returns their former value.
unsigned exchange_id_bits(MessageId& id, const std::array<IdBit, 8>& bits, unsigned replacement) noexcept {
  unsigned former = 0;
  for (std::size_t i = 0; i < bits.size(); ++i) {
    std::uint64_t& word = bits[i].of_sequence ? id.sequence.value : id.incarnation.value;
    const std::uint64_t mask = std::uint64_t{1} << bits[i].position;
    if ((word & mask) != 0) former |= 1U << i;
    word = (replacement >> i & 1U) != 0 ? word | mask : word & ~mask;
  }
  return former;
}

MessageId from_uuid_form(const MessageId& shown) noexcept {
  MessageId id = shown;
  const unsigned moved = exchange_id_bits(id, uuid_spare_bits, 0);
  return exchange_id_bits(id, uuid_fixed_bits, moved) == uuid_fixed_value ? id : shown;
}

}  // namespace

std::string to_uuid(const MessageId& id) {
  MessageId shown = id;
  const unsigned moved = exchange_id_bits(shown, uuid_fixed_bits, uuid_fixed_value);
  std::string text = to_string(exchange_id_bits(shown, uuid_spare_bits, moved) == 0 ? shown : id);
  for (const std::size_t position : {20U, 16U, 12U, 8U}) text.insert(position, 1, '-');
  return text;
}

std::string to_string(const MessageId& id) {
  // The bindings call this for each message, and a format string takes several times as long.
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text(32, '0');
  auto out = text.begin();
  for (const std::uint64_t half : {id.incarnation.value, id.sequence.value}) {
    for (int shift = 60; shift >= 0; shift -= 4) *out++ = digits[(half >> shift) % 16];
  }
  return text;
}

Result<MessageId> parse_message_id(std::string_view text) {
  std::string digits(text);
  // The SQS API shows an id in the form of a UUID.
  if (text.size() == 36 && text[8] == '-' && text[13] == '-' && text[18] == '-' && text[23] == '-')
    std::erase(digits, '-');
  const auto high = os::parse_integer<std::uint64_t>(digits.substr(0, 16), 16);
  const auto low =
      digits.size() == 32 ? os::parse_integer<std::uint64_t>(digits.substr(16), 16) : std::nullopt;
  if (!high || !low) {
    return Error(errc::invalid_argument,
                 engine::in_quotes(text) + " is not a message id, which has 32 hexadecimal digits");
  }
  return from_uuid_form({.incarnation = QueueId(*high), .sequence = Sequence(*low)});
}

}  // namespace peerq
