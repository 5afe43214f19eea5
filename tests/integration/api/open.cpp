// Opening an unusable directory reports the reason and changes nothing.

#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <fstream>

#include "integration/support/child_process.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

TEST_CASE("api node: a directory of a newer version is refused, and kept", "[api][bad-input]") {
  Opened opened;
  REQUIRE(opened.node.create_queue("orders"));
  REQUIRE(opened.node.close());
  const std::string format = opened.directory.inside("data") + "/FORMAT";
  std::string own;
  std::getline(std::ifstream(format), own);
  std::ofstream(format) << "peerq 99\n";
  const Error error = Node::open({.data_dir = opened.directory.inside("data")}).error();
  CHECK(error == errc::data_dir_unsupported);
  CHECK_THAT(error.text(), ContainsSubstring("99") && ContainsSubstring("upgrade"));
  std::ofstream(format) << own << '\n';
  auto node = Node::open({.data_dir = opened.directory.inside("data")}).value();
  CHECK(node.open_queue("orders"));
}

TEST_CASE("api node: a network file system is refused by name", "[api][bad-input]") {
  constexpr long nfs = 0x6969;
  const FaultsUntilEnd end;
  TemporaryDirectory directory;
  faults().file_system_type = nfs;
  const Error error = Node::open({.data_dir = directory.inside("data")}).error();
  CHECK(error == errc::data_dir_unsupported);
  CHECK_THAT(error.text(), ContainsSubstring("NFS") && ContainsSubstring("local disk"));
  CHECK_FALSE(std::filesystem::exists(directory.inside("data")));
}

TEST_CASE("api node: a directory that may not be written is refused with what to do", "[api][bad-input]") {
  constexpr uid_t nobody = 65'534;
  TemporaryDirectory directory;
  const std::string path = directory.inside("data");
  REQUIRE(std::filesystem::create_directory(path));
  REQUIRE(::chmod(path.c_str(), 0555) == 0);
  REQUIRE(::chmod(directory.inside("").c_str(), 0755) == 0);
  CHECK(holds_in_a_fork([&] {
    // The superuser may write everywhere.
    if (::geteuid() == 0 && (::setgid(nobody) != 0 || ::setuid(nobody) != 0)) return false;
    const std::string text = Node::open({.data_dir = path}).error().text();
    return text.starts_with("data_dir_unsupported") && text.contains(path) &&
           text.contains("change its owner or mode");
  }));
  CHECK(std::filesystem::is_empty(path));
}

}  // namespace
}  // namespace peerq::test
