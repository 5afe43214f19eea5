#pragma once
// The id that a founder of a cluster has before its directory is made: the others may know it already, so it
// is kept over a crash, in `<directory>/FOUNDER`.

#include <string>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/entropy.hpp"

namespace peerq::storage {

/// Whether there is a data directory at the path. An unreadable FORMAT counts as one: opening it reports why.
bool is_data_directory(const std::string& path);

/// A new one, or the one that was drawn before. Makes the directory. **Durable** on return.
/// **Errors** data_dir_unsupported, storage_full.
Result<PeerId> bootstrap_id(const std::string& directory, port::Entropy& entropy);

/// The directory has its identity now.
void remove_bootstrap_id(const std::string& directory);

}  // namespace peerq::storage
