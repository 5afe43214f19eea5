#pragma once
// What two processes share, and what they say to each other until they share it. Numbers are in the machine's
// own order: both sides run on it.
//
// The memory, made and sealed by the side that listens:
//
//       0  +------------------------------------------------+
//          | magic "PQSM" 32 | version 32 | ring size 64    |  written once
//     128  +------------------------------------------------+ --.
//          | written 64 | closed 32           the writer's  |   |  ring 0:
//     256  +------------------------------------------------+   |  what the
//          | read 64                          the reader's  |   |  dialler
//     384  +------------------------------------------------+   |  sends
//          | reader sleeps 32 | writer waits 32     seldom  |   |
//     512  +------------------------------------------------+ --'
//          | the same for ring 1: what the listener sends   |
//     896  +------------------------------------------------+
//          | nothing                                        |
//    4096  +------------------------------------------------+
//          | the bytes of ring 0, as many as its size       |
//          +------------------------------------------------+
//          | the bytes of ring 1                            |
//          +------------------------------------------------+
//
// `written` and `read` count the bytes of the stream since the beginning; a byte's place in the ring is its
// number modulo the ring's size. Each is written by one side only. They lie two cache lines apart, since
// processors fetch lines in pairs. The stream is that of peerq/port/framing.hpp.
//
// The talk on the socket: the dialler sends a `Hello`, the listener answers with a `Welcome`; with it come
// the memory's descriptor and, between processes of one user, an eventfd for each side's sleep (the
// listener's, then the dialler's). After that the socket is there to end with the process that held it, and
// between processes of several users to carry one byte for each wake-up.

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
inline constexpr std::size_t rings_at = 4096;

struct RingHead {
  alignas(line_size) std::atomic<std::uint64_t> written;
  /// Not 0: the writer ended in order, nothing comes after `written`.
  std::atomic<std::uint32_t> closed;
  alignas(line_size) std::atomic<std::uint64_t> read;
  /// Not 0: the reader wants to be woken when something was written. The waker resets this to 0.
  alignas(line_size) std::atomic<std::uint32_t> reader_sleeps;
  /// Not 0: the writer wants to be woken when half of the ring is free.
  std::atomic<std::uint32_t> writer_waits;
};

struct MemoryHead {
  std::uint32_t magic;
  std::uint32_t version;
  std::uint64_t ring_bytes;
  RingHead rings[2];
};

static_assert(std::atomic<std::uint64_t>::is_always_lock_free, "a lock would not work between processes");
static_assert(std::atomic<std::uint32_t>::is_always_lock_free);
static_assert(sizeof(RingHead) == 3 * line_size && sizeof(MemoryHead) == 7 * line_size);
static_assert(sizeof(MemoryHead) <= rings_at);

constexpr std::size_t memory_bytes(std::size_t ring_bytes) noexcept { return rings_at + 2 * ring_bytes; }

struct Hello {
  std::uint32_t magic = shm::magic;
  /// The newest that the dialler knows.
  std::uint32_t version = shm::version;
};

enum class Answer : std::uint32_t {
  welcome = 1,
  /// With the memory, but without eventfds.
  welcome_without_events = 2,
  refused = 3,
};

struct Welcome {
  std::uint32_t magic = shm::magic;
  /// The one that both know.
  std::uint32_t version = shm::version;
  Answer answer = Answer::refused;
  std::uint32_t unused = 0;
  std::uint64_t ring_bytes = 0;
};

}  // namespace peerq::shm
