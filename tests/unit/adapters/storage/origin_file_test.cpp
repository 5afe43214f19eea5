#include "adapters/storage/origin_file.hpp"

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <string>

#include "adapters/storage/disk/files.hpp"
#include "remote/peer/known_peers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("the ORIGIN file keeps its text, and its whole lines survive a crash") {
  const TemporaryDirectory temporary;
  const std::string directory = temporary.inside("peer");
  std::filesystem::create_directory(directory);
  CHECK(storage::read_origin_file(directory).value() == storage::OriginFile());

  const storage::OriginFile origin{.formed = "0f", .callers = {"tls://d:1"}, .founders = {"tls://a:1"}};
  REQUIRE(storage::write_origin_file(directory, origin));
  CHECK(storage::read_short_file(directory + "/ORIGIN").value() ==
        "formed 0f\ncaller tls://d:1\nfounder tls://a:1\n");
  std::ofstream(directory + "/ORIGIN", std::ios::app) << "a line of a later release\n\nfounder tls://b";
  CHECK(storage::read_origin_file(directory).value() == origin);
}

TEST_CASE("a peer keeps the first founders that have a valid address, each once") {
  remote::KnownPeers known;
  known.note_founder("tls://a:1\nformed 0f");
  for (std::size_t i = 0; i <= remote::KnownPeers::founders_max; ++i) {
    for (int repeat = 0; repeat < 2; ++repeat) known.note_founder("tls://a:" + std::to_string(i));
  }
  REQUIRE(known.founders().size() == remote::KnownPeers::founders_max);
  CHECK(known.founders().front() == "tls://a:0");
  CHECK(known.founders().back() == "tls://a:15");
}

}  // namespace peerq::test
