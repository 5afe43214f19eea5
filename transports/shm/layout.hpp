#pragma once
// The layout of the shared memory, and the handshake that sets it up. Numbers are in native byte order,
// because both sides run on the same machine.
//
// The listener creates and seals the memory:
//
//       0  +------------------------------------------------+
//          | magic "PQSM" 32 | version 32 | ring size 64    |  written once
//     128  +------------------------------------------------+ --.
//          | written 64 | closed 32           by the writer |   |  ring 0:
//     256  +------------------------------------------------+   |  from the
//          | read 64                          by the reader |   |  client to
//     384  +------------------------------------------------+   |  the listener
//          | reader sleeps 32 | writer waits 32    by both  |   |
//     512  +------------------------------------------------+ --'
//          | the same for ring 1, in the other direction    |
//     896  +------------------------------------------------+
//          | unused                                         |
//    4096  +------------------------------------------------+
//          | the bytes of ring 0                            |
//          +------------------------------------------------+
//          | the bytes of ring 1                            |
//          +------------------------------------------------+
//
// `written` and `read` count bytes from the start of the stream, and a byte's offset in the ring is its
// position modulo the ring size. Each index is written by one side only. They are two cache lines apart,
// because processors fetch lines in pairs. peerq/port/framing.hpp defines the stream's format.
//
// In the handshake, the client sends a `Hello` on the socket, and the listener replies with a `Welcome`. The
// reply carries the memory's descriptor and, between processes of the same user, an eventfd for waking each
// side (first the listener's, then the client's). Afterwards the socket detects the exit of the remote
// process. If there are no eventfds, it also carries one byte for each wake-up.

#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace peerq::shm {

inline constexpr std::uint32_t magic = 0x4d535150;  // "PQSM"
inline constexpr std::uint32_t version = 1;

inline constexpr std::size_t ring_bytes_min = 4 * 1024;
inline constexpr std::size_t ring_bytes_max = 1024 * 1024 * 1024;

constexpr bool is_valid_ring_size(std::size_t bytes) noexcept {
  return bytes >= ring_bytes_min && bytes <= ring_bytes_max && std::has_single_bit(bytes);
}

inline constexpr std::size_t line_size = 128;
inline constexpr std::size_t rings_offset = 4096;

struct RingHeader {
  alignas(line_size) std::atomic<std::uint64_t> written;
  /// Nonzero if the writer has closed the stream, which ends at `written`.
  std::atomic<std::uint32_t> closed;
  alignas(line_size) std::atomic<std::uint64_t> read;
  /// Nonzero if the reader must be woken after a write. The writer resets it when it does so.
  alignas(line_size) std::atomic<std::uint32_t> reader_sleeps;
  /// Nonzero if the writer must be woken when half of the ring is free.
  std::atomic<std::uint32_t> writer_waits;
};

struct MemoryHeader {
  std::uint32_t magic;
  std::uint32_t version;
  std::uint64_t ring_bytes;
  RingHeader rings[2];
};

static_assert(std::atomic<std::uint64_t>::is_always_lock_free, "a lock would not work between processes");
static_assert(std::atomic<std::uint32_t>::is_always_lock_free);
static_assert(sizeof(RingHeader) == 3 * line_size && sizeof(MemoryHeader) == 7 * line_size);
static_assert(sizeof(MemoryHeader) <= rings_offset);

constexpr std::size_t memory_bytes(std::size_t ring_bytes) noexcept { return rings_offset + 2 * ring_bytes; }

struct Hello {
  std::uint32_t magic = shm::magic;
  /// The newest version that the client supports.
  std::uint32_t version = shm::version;
};

enum class Answer : std::uint32_t {
  welcome = 1,
  /// The reply carries the memory's descriptor, but no eventfds.
  welcome_without_events = 2,
  refused = 3,
};

struct Welcome {
  std::uint32_t magic = shm::magic;
  /// The negotiated version.
  std::uint32_t version = shm::version;
  Answer answer = Answer::refused;
  std::uint32_t unused = 0;
  std::uint64_t ring_bytes = 0;
};

}  // namespace peerq::shm
