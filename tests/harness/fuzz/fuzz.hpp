#pragma once
// What is given any bytes: by a fuzzer (tests/fuzz), by replays of its corpus, and by tests that damage good
// ones. Each takes every input, and ends the process when something is wrong.

#include <array>
#include <cstddef>
#include <string_view>

#include "peerq/base/bytes.hpp"

namespace peerq::test {

/// A stream of bytes, cut into frames in two ways, which must not matter.
void fuzz_frames(Bytes input);
/// One frame between client and server, as it comes from a transport. What can be read can be written, and
/// read again.
void fuzz_protocol(Bytes input);
/// The same of a peer that has logged in.
void fuzz_peers(Bytes input);
/// A stream from somebody who has not logged in, to a server with users, or to a peer: he is let in by no
/// bytes.
void fuzz_handshake(Bytes input);
/// What another process does to a ring of shared memory.
void fuzz_ring(Bytes input);
/// The stored parts of a sorted run: a manifest, a key, a block and a filter. What decodes must encode to the
/// same bytes.
void fuzz_runs(Bytes input);
/// A frame of the write-ahead journal, and a journal that was damaged after it was written.
void fuzz_journal(Bytes input);

struct FuzzTarget {
  /// Of its folder in tests/fuzz/corpus, too.
  std::string_view name;
  void (*run)(Bytes input);
  /// In bytes, what a fuzzer makes up.
  std::size_t longest = 4'096;
};

/// Those that take longest come first. A ring takes a step for a byte, and each may fill it.
inline constexpr std::array<FuzzTarget, 7> fuzz_targets = {{{"ring", fuzz_ring, 512},
                                                            {"journal", fuzz_journal, 512},
                                                            {"handshake", fuzz_handshake},
                                                            {"protocol", fuzz_protocol},
                                                            {"peers", fuzz_peers},
                                                            {"frames", fuzz_frames},
                                                            {"runs", fuzz_runs}}};

}  // namespace peerq::test
