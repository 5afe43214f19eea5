// The file in which a peer remembers its cluster's version, and whether it is new.

#include "adapters/storage/peer_file.hpp"

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <string>
#include <utility>

#include "adapters/storage/disk/files.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("the file PEER has a fixed size, and what is unreadable in it counts as unknown") {
  const TemporaryDirectory place;
  const std::string directory = place.inside("peer");
  std::filesystem::create_directory(directory);
  const auto read = [&directory] {
    const storage::PeerFile file = storage::read_peer_file(directory).value();
    return std::pair<int, bool>(file.cluster_version, file.is_new);
  };
  CHECK(read() == std::pair(0, false));

  REQUIRE(storage::write_peer_file(directory, {.cluster_version = 9, .is_new = true}));
  CHECK(storage::read_short_file(directory + "/PEER").value() == "cluster version 00009\nnew 1\n");
  CHECK(read() == std::pair(9, true));
  REQUIRE(storage::write_peer_file(directory, {.cluster_version = 10}));
  CHECK(storage::read_short_file(directory + "/PEER").value() == "cluster version 00010\nnew 0\n");

  std::ofstream(directory + "/PEER") << "cluster version 00011\nnew 1\na line of a later release\n";
  CHECK(read() == std::pair(11, true));
  std::ofstream(directory + "/PEER") << "cluster version 0001";
  CHECK(read() == std::pair(0, false));
  std::ofstream(directory + "/PEER") << "cluster version 99999\nnew 1";
  CHECK(read() == std::pair(0, false));
}

}  // namespace peerq::test
