#include "storage/lmdb/lmdb_version.hpp"

#include <fmt/format.h>
#include <lmdb.h>

namespace peerq::storage {

/// peerq reads LMDB's pages itself. Version 1.0 has another page format, and so has its development branch,
/// which calls itself 0.9.90. The same check at configure time: cmake/FindLMDB.cmake.
Result<void> check_lmdb_version() {
  int major = 0;
  int minor = 0;
  int patch = 0;
  mdb_version(&major, &minor, &patch);
  if (major == 0 && minor == 9 && patch >= 24 && patch < 90) return {};
  return Error(errc::version_mismatch,
               fmt::format("LMDB {}.{}.{} is not supported: peerq needs LMDB 0.9.24 or a later 0.9 release",
                           major, minor, patch));
}

}  // namespace peerq::storage
