#pragma once
// Opens a data directory and assembles a store from its log, state and state machines.

#include <functional>
#include <memory>
#include <stop_token>

#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/disk/disk_share.hpp"
#include "adapters/storage/shrink/shrink_options.hpp"
#include "adapters/storage/store_format.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/file_system.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/store.hpp"

namespace peerq::storage {

struct DeltaShare;

/// Opens the directory, creating it if it does not exist. `file_system` and `observer` must outlive the
/// store.
///
/// Stores with the same `share` must have the same `max_disk_bytes`, and stay within it together. A new one
/// gets storage_full if the others leave no room for its reserves; an existing one opens in any case. Stores
/// with the same `memory` keep their deltas within it together.
///
/// If the store's background thread meets an exception, it calls `on_exception` from its catch block. The
/// stores of one node have the same `formats`.
///
/// **Errors** data_dir_locked, data_dir_unsupported, storage_full, corrupt: nothing was written, and the
/// detail says what to do; node_failed; cancelled: `stop` has ended the wait for the lock.
/// **Durable** a newly created directory, on return.
/// **Thread** blocks on the disk.
Result<std::unique_ptr<port::Store>> open_store(
    const port::StoreOptions& options, port::FileSystem& file_system, port::Entropy& entropy,
    Observer& observer, std::shared_ptr<DiskShare> share = nullptr,
    std::shared_ptr<DeltaShare> memory = nullptr, ShrinkOptions shrink = {},
    std::function<void()> on_exception = nullptr, Sharing sharing = Sharing::none,
    const std::stop_token& stop = {}, std::shared_ptr<FormatShare> formats = nullptr);

}  // namespace peerq::storage
