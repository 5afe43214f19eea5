#pragma once
// Log entries: a header and a batch of commands (docs/contributing/wire_formats.md, entry).

#include <cstddef>
#include <limits>
#include <memory>

#include "peerq/port/codec.hpp"

namespace peerq::wire {

/// One allocation of the exact size, one copy of each payload.
SharedBytes encode_entry(const engine::EntryHeader& header, std::span<const engine::Command> commands);

// The same in parts, for who sends payloads from where they are: the structure, then every payload, each
// filled up with zeros to whole words.

/// Words of structure, and of the payloads behind it.
struct EntryWords {
  std::size_t structure = 0;
  std::size_t payloads = 0;
};

EntryWords measure_entry(std::span<const engine::Command> commands);

/// Writes all but the payloads. `room`: as many bytes as were measured, 8-byte aligned, all zero.
void write_structure(const engine::EntryHeader& header, std::span<const engine::Command> commands,
                     std::span<std::byte> room);

/// Visits the sends whose payloads lie behind the structure, in their order.
template <class Visit>
void for_each_payload(std::span<const engine::Command> commands, Visit&& visit) {
  for (const auto& command : commands) {
    if (const auto* send = std::get_if<engine::Send>(&command.body)) {
      for (const auto& item : send->items) visit(item);
    } else if (const auto* transact = std::get_if<engine::Transact>(&command.body)) {
      for (const auto& part : transact->parts) {
        for (const auto& item : part.sends) visit(item);
      }
    }
  }
}

enum class PayloadsAs {
  views,  ///< `own` is null
  shares  ///< `own` is a slice of the entry's bytes that may be kept, itself valid until the next `decode`
};

/// A decoder whose views point into the entry's bytes.
/// `commands_max`: an entry with more is refused before there is memory for them.
std::unique_ptr<port::EntryDecoder> make_entry_decoder(
    PayloadsAs payloads = PayloadsAs::views,
    std::size_t commands_max = std::numeric_limits<std::size_t>::max());

}  // namespace peerq::wire
