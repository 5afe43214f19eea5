#pragma once
// Copies a store while it is in use. The implementation is the data directory's (lib/adapters/storage).
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::port {

/// Reports a long task's progress in bytes, many times a second. Returning an error ends the task with it.
using Look = UniqueFunction<Result<void>(std::uint64_t done, std::uint64_t all)>;

struct CopyOptions {
  /// The rate limit; 0 = unlimited.
  std::uint64_t bytes_per_second = 0;
  /// Reads the copy back and verifies every checksum in it.
  bool check = true;
  /// Copies files that may be corrupt, even if the log and the state do not match.
  bool as_it_is = false;
  Look look = {};
};

/// The values are bytes of the wire protocol.
enum class StoreFile : std::uint8_t { log, state, journal };

/// Describes a pinned store.
struct PinnedFiles {
  /// The disk format.
  std::uint32_t format = 0;
  /// The peer in the store's identity. For a spread shard it is the id of the replica.
  PeerId peer = {};
  /// The sizes, by `StoreFile`. That of the journal is 0 before format 5.
  std::array<std::uint64_t, 3> bytes{};

  std::uint64_t size(StoreFile file) const noexcept { return bytes[static_cast<std::size_t>(file)]; }
};

/// The files of a store as they were at one moment. The store cannot reuse their pages while this exists.
/// **Thread** one at a time; blocks. It may outlive the store.
class PinnedStore {
 public:
  static constexpr std::size_t block_size = std::size_t{1} << 20;

  virtual ~PinnedStore() = default;
  virtual const PinnedFiles& files() const noexcept = 0;
  /// The block at `offset`, a multiple of `block_size`. Only a file's last block is shorter. Free pages are
  /// zeros. **Errors** invalid_argument: there is no such block; corrupt; node_failed.
  virtual Result<SharedBytes> read(StoreFile file, std::uint64_t offset) = 0;
  /// Lets the store reuse the pages of the log, which cannot be read afterwards.
  virtual void release_log() = 0;
  /// Call it at least once a second.
  /// **Errors** storage_full: the pinned pages take too much of the store's free space.
  virtual Result<void> poll() = 0;
};

/// Copies the files of an open store. **Thread** one at a time; blocks on the disk. It may outlive the store.
class StoreCopier {
 public:
  virtual ~StoreCopier() = default;

  /// Writes a backup to `directory`, containing what is durable in all shards at one moment. Returns the
  /// number of bytes written. After an error, the partial copy is removed.
  /// **Errors** invalid_argument: the directory is not empty; storage_full: the target is full, or the store
  /// has no space to retain the data being copied; corrupt; data_dir_unsupported, node_failed: a file cannot
  /// be read or written; any error from `look`. **Durable** on return.
  virtual Result<std::uint64_t> copy(const std::string& directory, CopyOptions options) = 0;

  /// Pins what is durable in all shards at one moment. The journal cannot be pinned, and is copied to a
  /// nameless file in `scratch_folder`. If that is empty, the file is in the store's own directory, or in
  /// memory if that disk is short of space.
  /// **Errors** storage_full; data_dir_unsupported, node_failed: a file cannot be read or written; corrupt.
  virtual Result<std::unique_ptr<PinnedStore>> pin(const std::string& /*scratch_folder*/) {
    return errc::not_supported;
  }
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
