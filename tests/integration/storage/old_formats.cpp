// The upgrade from the oldest format. tests/release/compatibility checks the content of each release's
// directories.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <fstream>
#include <string>

#include "peerq/peerq.hpp"
#include "support/released_files.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

std::string first_line(const std::string& path) {
  std::string line;
  std::getline(std::ifstream(path), line);
  return line;
}

TEST_CASE("api node: a format from before the first release is refused, and stays as it was") {
  TemporaryDirectory temporary;
  unpack_first_release("node", temporary.path());
  const std::string directory = temporary.inside("node");
  const std::string format = GENERATE("1", "2");
  std::ofstream(directory + "/FORMAT") << "peerq " << format << '\n';
  const Error error = Node::open({.data_dir = directory}).error();
  CHECK(error == errc::data_dir_unsupported);
  CHECK_THAT(error.detail, Catch::Matchers::ContainsSubstring("has format " + format + ", which is older"));
  CHECK(first_line(directory + "/FORMAT") == "peerq " + format);
}

TEST_CASE("api node: an upgrade that was cut short by a crash is done again") {
  TemporaryDirectory temporary;
  unpack_first_release("node", temporary.path());
  const std::string directory = temporary.inside("node");
  CHECK(Node::open({.data_dir = directory}).value().close().has_value());
  std::ofstream(directory + "/FORMAT") << "peerq 3\n";
  auto node = Node::open({.data_dir = directory}).value();
  for (const char* name : {"checkpointed.updated", "logged.updated"})
    CHECK(node.open_queue(name).value().statistics().value().ready == 6);
  CHECK(first_line(directory + "/FORMAT") == "peerq 7");
}

TEST_CASE("api node: a table that the oldest format had and is gone is damage, not an older directory") {
  TemporaryDirectory temporary;
  unpack_first_release("node", temporary.path());
  const std::string directory = temporary.inside("node");
  const std::string path = directory + "/state/data.mdb";
  std::fstream file(path, std::ios::binary | std::ios::in | std::ios::out);
  const std::string bytes{std::istreambuf_iterator<char>(file), {}};
  const std::string name = "1.messages";
  std::size_t changed = 0;
  for (auto at = bytes.find(name); at != std::string::npos; at = bytes.find(name, at + 1), ++changed) {
    file.seekp(static_cast<std::streamoff>(at + name.size() - 1));
    file.put('z');
  }
  file.close();
  REQUIRE(changed > 0);
  CHECK(Node::open({.data_dir = directory}).error() == errc::corrupt);
}

}  // namespace
}  // namespace peerq::test
