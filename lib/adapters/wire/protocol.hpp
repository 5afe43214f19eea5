#pragma once
// What client and server say to each other, as frames (docs/contributing/wire_formats.md).

#include <memory>

#include "peerq/port/protocol.hpp"

namespace peerq::wire {

/// **Thread** the codec any; each of its decoders one at a time.
std::unique_ptr<port::ProtocolCodec> make_protocol_codec();

/// A decoder alone.
std::unique_ptr<port::FrameDecoder> make_frame_decoder();

}  // namespace peerq::wire
