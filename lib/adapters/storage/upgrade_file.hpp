#pragma once
// The UPGRADE file, by which a data directory knows the users that it took over from 0.5.0 or an earlier
// release. Only they can have made a request whose requester is not stored (S77). It has one line:
//
//   catalog_ms 1797523200000     the time of the catalog's last entry before the upgrade
//
// A directory or a backup without the file was written by such a release. An empty, malformed or unreadable
// file stands for the time 0, before every user.

#include <optional>
#include <string>

#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::storage {

/// Returns nothing if the file does not exist.
std::optional<WallTime> read_upgrade_file(const std::string& directory);

/// **Durable** on return. **Errors** storage_full, data_dir_unsupported, limit_exceeded.
Result<void> write_upgrade_file(const std::string& directory, WallTime catalog_time = {});

}  // namespace peerq::storage
