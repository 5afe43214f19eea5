#pragma once
// Fuzz targets, used by the fuzzers (tests/properties/fuzz), corpus replays and tests that corrupt valid
// input. Each accepts any input and aborts the process on a failure.
//
// Every decoder of untrusted bytes needs a target. Those of the SQS parsers are in
// tests/interfaces/http/sqs_protocol/fuzz_targets.hpp, and the HTTP tests replay their inputs.

#include <array>
#include <cstddef>
#include <string_view>

#include "peerq/base/bytes.hpp"

namespace peerq::test {

/// A byte stream, split into frames in two ways that must give the same result.
void fuzz_frames(Bytes input);
/// One client-server frame from a transport. Whatever decodes must encode and decode again.
void fuzz_protocol(Bytes input);
/// The same for a frame from an authenticated peer.
void fuzz_peers(Bytes input);
/// An unauthenticated stream to a server with users, or to a peer. No input may pass authentication.
void fuzz_handshake(Bytes input);
/// What another process does to a ring of shared memory.
void fuzz_ring(Bytes input);
/// The stored parts of a sorted run: a manifest, a key, a block and a filter. What decodes must encode to the
/// same bytes.
void fuzz_runs(Bytes input);
/// A frame of the write-ahead journal, and a journal that was damaged after it was written.
void fuzz_journal(Bytes input);

struct FuzzTarget {
  /// Also the name of its folder in tests/properties/fuzz/corpus.
  std::string_view name;
  void (*run)(Bytes input);
  /// The maximum size of a generated input, in bytes.
  std::size_t longest = 4'096;
};

/// Slowest first. The ring target runs one step per byte, and each step may fill the ring.
inline constexpr std::array<FuzzTarget, 7> fuzz_targets = {{{"ring", fuzz_ring, 512},
                                                            {"journal", fuzz_journal, 512},
                                                            {"handshake", fuzz_handshake},
                                                            {"protocol", fuzz_protocol},
                                                            {"peers", fuzz_peers},
                                                            {"frames", fuzz_frames},
                                                            {"runs", fuzz_runs}}};

}  // namespace peerq::test
