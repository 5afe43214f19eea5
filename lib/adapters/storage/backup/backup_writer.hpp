#pragma once
// Writes the files of a backup from pinned stores, which may be in this process or on other peers.

#include <memory>
#include <string>
#include <vector>

#include "adapters/storage/backup/backup_directory.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

struct PinnedShard {
  /// A spread shard; 0 = the root.
  ShardId shard;
  std::unique_ptr<port::PinnedStore> store;
};

/// Copies the stores into `target`, and releases each as soon as it can. One of them must be the root.
/// Returns the manifest for `CopyTarget::finish_backup`.
/// **Errors** those of the stores, of `BlockWriter` and of `options.look`; corrupt; data_dir_unsupported:
/// the copy cannot be read back.
/// **Thread** blocks on the disk.
Result<BackupManifest> write_backup_files(const CopyTarget& target, std::vector<PinnedShard> stores,
                                          port::CopyOptions options);

}  // namespace peerq::storage
