#pragma once
// What peers say to each other, inside frames (`PeerWords` in peer.capnp).

#include <peer.capnp.h>

#include <cstddef>

#include "peerq/port/protocol.hpp"

namespace peerq::wire {

/// Words that the head will take at most.
std::size_t guess_words(const port::PeerEnvelopes& said) noexcept;

/// Everything but bodies of records and bytes of chunks.
void write_peer_envelopes(schema::PeerWords::Builder to, const port::PeerEnvelopes& said);

/// These, in the order in which they follow the head.
template <class Visit>
void for_each_payload(const port::PeerEnvelopes& said, Visit&& visit) {
  for (const port::PeerEnvelope& word : said.words) {
    if (const auto* chunk = std::get_if<port::SnapshotChunk>(&word.what)) visit(chunk->bytes);
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    const auto* append = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
    if (append == nullptr) continue;
    for (const port::LogRecord& record : append->records) visit(record.body);
  }
}

/// Reads a head of `words`; `payloads` are the frame's bytes behind it, all of them.
/// **Errors** throws `Malformed`, or what Cap'n Proto throws: to be called inside `guarded`.
void read_peer_envelopes(schema::PeerWords::Reader from, std::size_t words, const SharedBytes& payloads,
                         port::PeerEnvelopes& said);

}  // namespace peerq::wire
