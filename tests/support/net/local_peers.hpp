#pragma once
// A cluster whose peers are processes of this machine: where each of them is. What one process chooses is in
// the directory for the others.

#include <cstddef>
#include <string>
#include <vector>

#include "peerq/node.hpp"

namespace peerq::test {

class LocalPeers {
 public:
  struct Wanted {
    std::size_t peers = 3;
    /// So many of them are reached through shared memory, the others over TCP.
    std::size_t over_shm = 2;
  };

  /// Chooses addresses and makes the cluster's key. Throws std::runtime_error, BadResult.
  static LocalPeers choose(const std::string& directory, const Wanted& wanted);
  /// What was chosen.
  explicit LocalPeers(const std::string& directory);

  const std::vector<std::string>& addresses() const noexcept { return addresses_; }
  /// Of a peer; may be changed before it is opened.
  NodeOptions options(std::size_t peer) const;

 private:
  std::string directory_;
  std::vector<std::string> addresses_;
};

/// A TCP port of the loopback that the kernel gives to no other test while this process runs.
std::string free_port();

}  // namespace peerq::test
