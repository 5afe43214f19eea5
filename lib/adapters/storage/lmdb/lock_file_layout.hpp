#pragma once
// The layout of `lock.mdb` in LMDB 0.9 on Linux: a header, and then a slot for each reader.
//
// Every user of the file has a read lock on byte 0. A process with readers also has a write lock on the byte
// whose offset is the owner in its slots; LMDB clears the slots of an owner whose byte is not locked.

#include <pthread.h>
#include <sys/types.h>

#include <atomic>
#include <cstdint>

namespace peerq::storage {

struct LmdbLockHeader {
  static constexpr std::uint32_t lmdb_magic = 0xBEEFC0DE;
  /// Version 1, with locks on the owners' bytes.
  static constexpr std::uint32_t known_format = 0x10001;

  std::uint32_t magic;
  std::uint32_t format;
  /// Held to take a slot.
  pthread_mutex_t readers_mutex;
  std::atomic<std::uint64_t> last_commit;
  /// How many slots have ever been used.
  std::atomic<std::uint32_t> slot_count;
  alignas(64) pthread_mutex_t writer_mutex;
};

struct alignas(64) LmdbReaderSlot {
  /// The writer reuses no page of this commit or a later one.
  std::atomic<std::uint64_t> commit;
  /// 0 if the slot is free.
  std::atomic<pid_t> owner;
};

}  // namespace peerq::storage
