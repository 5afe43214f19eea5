#pragma once
// Copies a store while it is in use. The implementation is the data directory's (lib/storage).

#include <cstdint>
#include <string>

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

/// Copies the files of an open store. **Thread** one at a time; blocks on the disk. It may outlive the store.
class StoreCopier {
 public:
  virtual ~StoreCopier() = default;

  /// Writes a backup to `directory`, containing what is durable in all shards at one moment. Returns the
  /// number of bytes written. After an error, the partial copy is removed.
  /// **Errors** invalid_argument: the directory is not empty; storage_full: the target is full, or the store
  /// has no space to retain the data being copied; corrupt; node_failed; any error from `look`.
  /// **Durable** on return.
  virtual Result<std::uint64_t> copy(const std::string& directory, CopyOptions options) = 0;
};

}  // namespace peerq::port
