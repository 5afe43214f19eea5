#include <algorithm>
#include <cstring>

#include "harness/fuzz/fuzz.hpp"
#include "harness/shm/ring_memory.hpp"
#include "transports/shm/frame_reader.hpp"

namespace peerq::test {

namespace {

constexpr std::size_t fuzzed_ring_size = 4'096;
/// Larger than the ring, so that frames stream through it.
constexpr std::size_t fuzzed_frame_max = 10'000;

/// Takes numbers from a script; zeros when it is at its end.
class Script {
 public:
  explicit Script(Bytes bytes) noexcept : bytes_(bytes) {}
  bool is_over() const noexcept { return bytes_.empty(); }

  template <class T>
  T take() noexcept {
    T value{};
    const Bytes part = take_bytes(sizeof value);
    if (!part.empty()) std::memcpy(&value, part.data(), part.size());
    return value;
  }
  Bytes take_bytes(std::size_t count) noexcept {
    const Bytes part = bytes_.first(std::min(count, bytes_.size()));
    bytes_ = bytes_.subspan(part.size());
    return part;
  }

 private:
  Bytes bytes_;
};

/// The other process's access to the shared memory.
class Intruder {
 public:
  explicit Intruder(RingMemory& memory) noexcept : memory_(memory) {}

  void act(Script& script) {
    shm::RingHeader& head = memory_.head();
    switch (script.take<std::uint8_t>() % 8) {
      case 0: return append(script.take_bytes(script.take<std::uint8_t>()));
      case 1: return append(port::frame_head(script.take<std::uint8_t>() + std::size_t{1}));
      case 2: return append(port::frame_head(script.take<std::uint32_t>()));
      case 3: return append(memory_.bytes());
      case 4: return head.written.store(script.take<std::uint64_t>());
      case 5: return head.written.store(head.written.load() + script.take<std::int16_t>());
      case 6: return head.read.store(head.read.load() + script.take<std::int16_t>());
      default:
        head.writer_waits.store(script.take<std::uint8_t>());
        head.reader_sleeps.store(script.take<std::uint8_t>());
        memory_.bytes()[script.take<std::uint16_t>() % fuzzed_ring_size] = script.take<std::byte>();
    }
  }

 private:
  /// Appends like a writer, but without checking the capacity.
  void append(Bytes bytes) {
    const std::uint64_t written = memory_.head().written.load();
    const std::size_t at = written % fuzzed_ring_size;
    const std::size_t first = std::min(bytes.size(), fuzzed_ring_size - at);
    std::memmove(memory_.bytes().data() + at, bytes.data(), first);
    std::memmove(memory_.bytes().data(), bytes.data() + first, bytes.size() - first);
    memory_.head().written.store(written + bytes.size());
  }

  RingMemory& memory_;
};

/// Returns whether the reader can continue.
bool read_all(shm::FrameReader& reader) {
  for (;;) {
    const auto frame = reader.next(fuzzed_frame_max);
    if (!frame) return false;
    if (!*frame) return true;
    PEERQ_ASSERT(!(*frame)->empty() && (*frame)->size() <= fuzzed_frame_max);
  }
}

/// Returns whether the writer can continue.
bool write_some(shm::RingWriter& writer, Bytes bytes) {
  const auto room = writer.free_space(bytes.size());
  if (!room) return false;
  PEERQ_ASSERT(*room <= fuzzed_ring_size);
  writer.write(bytes.first(std::min(bytes.size(), *room)));
  static_cast<void>(writer.publish());
  return *room != 0 || writer.wait_for_space() || writer.free_space(1).has_value();
}

}  // namespace

void fuzz_ring(Bytes input) {
  Script script(input);
  RingMemory incoming(fuzzed_ring_size);
  RingMemory outgoing(fuzzed_ring_size);
  Intruder reads_from(incoming);
  Intruder writes_to(outgoing);
  shm::FrameReader reader(incoming.ring());
  shm::RingWriter writer(outgoing.ring());
  bool reads = true;
  bool writes = true;
  while (!script.is_over() && (reads || writes)) {
    reads_from.act(script);
    if (reads) reads = read_all(reader);
    writes_to.act(script);
    if (writes) writes = write_some(writer, script.take_bytes(script.take<std::uint8_t>()));
    if (reads) static_cast<void>(reader.ring().sleep());
  }
  static_cast<void>(reader.ring().freeze());
}

}  // namespace peerq::test
