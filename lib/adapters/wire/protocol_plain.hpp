#pragma once
// The two most frequent frames, written and read without Cap'n Proto: a client's send of one message without
// options, and its answer. For frames this small, setting up a builder or a reader costs most of the time.
//
// The bytes are those of Cap'n Proto's builder, so the general decoder reads them too. A frame that differs
// from them in anything but its values is left to that decoder.

#include <vector>

#include "peerq/port/protocol.hpp"

namespace peerq::wire {

/// These return no parts if the message is not plain. `Call::principal` is not encoded.
std::vector<SharedBytes> encode_plain(const port::Call& call);
std::vector<SharedBytes> encode_plain(const port::Answer& answer);

/// What a decoded plain call points to.
struct PlainSend {
  engine::SendItem item;
  SharedBytes payload;
};

/// These take a frame's head and rest, and fill in a default-constructed message. They return false, and
/// change nothing, if the frame is not plain.
bool decode_plain(Bytes head, const SharedBytes& rest, port::Call& call, PlainSend& send);
bool decode_plain(Bytes head, const SharedBytes& rest, port::Answer& answer);

}  // namespace peerq::wire
