#pragma once
// The data directories that the first release wrote (tests/release/compatibility).

#include <cstdlib>
#include <stdexcept>
#include <string>

#include "support/paths.hpp"

namespace peerq::test {

/// Unpacks an archive into the folder `to`. "node" has the directory `node` in format 3, and "cluster" has
/// `peer1` and `peer2` in format 3 and `peer3` in format 4.
inline void unpack_first_release(const std::string& archive, const std::string& to) {
  const std::string command = "tar --no-same-owner -xzf '" + source_dir() +
                              "tests/release/compatibility/golden/" + archive + ".tar.gz' -C '" + to + "'";
  // NOLINTNEXTLINE(cert-env33-c,concurrency-mt-unsafe)
  if (std::system(command.c_str()) != 0) throw std::runtime_error("failed: " + command);
}

}  // namespace peerq::test
