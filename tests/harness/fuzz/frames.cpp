#include <algorithm>
#include <cstring>
#include <vector>

#include "harness/fuzz/fuzz.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::test {

namespace {

constexpr std::size_t fuzzed_stream_frame_max = 100'000;

struct Taken {
  std::vector<SharedBytes> frames;
  errc end = errc::ok;
  bool inside = false;
};

/// Splits a stream into frames, feeding it in pieces of at most `piece_max` bytes that vary with `cuts`.
Taken take_apart(Bytes stream, std::size_t piece_max, unsigned cuts) {
  port::FrameSplitter splitter(fuzzed_stream_frame_max);
  Taken taken;
  while (taken.end == errc::ok) {
    auto frame = splitter.next();
    if (!frame) {
      taken.end = frame.error().code;
    } else if (*frame) {
      PEERQ_ASSERT(!(*frame)->empty() && (*frame)->size() <= fuzzed_stream_frame_max);
      taken.frames.push_back(**frame);
    } else if (stream.empty()) {
      break;
    } else {
      const auto room = splitter.room();
      PEERQ_ASSERT(!room.empty());
      cuts = cuts * 1'664'525 + 1'013'904'223;
      const std::size_t count = std::min({room.size(), stream.size(), 1 + (cuts >> 8) % piece_max});
      std::memcpy(room.data(), stream.data(), count);
      splitter.filled(count);
      stream = stream.subspan(count);
    }
  }
  taken.inside = splitter.is_inside_frame();
  return taken;
}

}  // namespace

void fuzz_frames(Bytes input) {
  const unsigned cuts = input.empty() ? 0 : std::to_integer<unsigned>(input[0]);
  const Taken whole = take_apart(input, input.size() + 1, 0);
  const Taken cut = take_apart(input, 1 + cuts, cuts);
  PEERQ_ASSERT(whole.end == cut.end);
  PEERQ_ASSERT(whole.end != errc::ok || whole.inside == cut.inside);
  PEERQ_ASSERT(std::equal(whole.frames.begin(), whole.frames.end(), cut.frames.begin(), cut.frames.end(),
                          [](const auto& a, const auto& b) { return equal(a.bytes(), b.bytes()); }));
}

}  // namespace peerq::test
