#include "adapters/storage/lmdb/lmdb_version.hpp"

#include <fmt/format.h>
#include <lmdb.h>

namespace peerq::storage {

Result<void> check_lmdb_version() {
  int major = 0;
  int minor = 0;
  int patch = 0;
  mdb_version(&major, &minor, &patch);
  if (major == 0 && minor == 9 && patch >= lmdb_patch_min && patch < lmdb_patch_development) return {};
  return Error(errc::version_mismatch,
               fmt::format("LMDB {}.{}.{} is not supported: peerq needs LMDB 0.9.{} or a later 0.9 release; "
                           "0.9.70 and 0.9.90 are development branches. Load a supported LMDB, or build "
                           "peerq with -DPEERQ_BUNDLE_LMDB=ON",
                           major, minor, patch, lmdb_patch_min));
}

Result<void> check_lmdb_compaction() {
  int major = 0;
  int minor = 0;
  int patch = 0;
  mdb_version(&major, &minor, &patch);
  if (patch <= lmdb_patch_tested_max) return {};
  return Error(errc::not_supported,
               fmt::format("the data files will reuse their free space but not return it: compaction is "
                           "tested with LMDB up to 0.9.{}, and this is 0.9.{}",
                           lmdb_patch_tested_max, patch));
}

}  // namespace peerq::storage
