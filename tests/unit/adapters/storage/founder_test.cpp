// The id of a peer that has no directory yet.

#include "adapters/storage/bootstrap_id.hpp"
#include "adapters/storage/data_directory.hpp"

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>

#include "adapters/security/system_entropy.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;

TEST_CASE("a founder keeps its id until its directory is lost, and never has it again (S51)") {
  const test::TemporaryDirectory place;
  const auto entropy = security::make_system_entropy();
  const std::string directory = place.inside("deep/peer");
  const PeerId first = storage::bootstrap_id(directory, *entropy).value();
  CHECK(first != PeerId());
  CHECK(storage::bootstrap_id(directory, *entropy).value() == first);
  CHECK_FALSE(storage::is_data_directory(directory));
  std::filesystem::remove_all(directory);
  CHECK(storage::bootstrap_id(directory, *entropy).value() != first);
  // Truncated while being written, so no peer had learned of it.
  std::ofstream(directory + "/FOUNDER") << "peerq founder 1 77";
  CHECK(storage::bootstrap_id(directory, *entropy).value() != PeerId(77));
}
