// What closing and destroying a node do to its journal.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <string>

#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("close empties the journal, and the destructor alone leaves it to the next open") {
  const bool closes = GENERATE(true, false);
  TemporaryDirectory temporary;
  const std::string directory = temporary.inside("data");
  {
    auto node = Node::open({.data_dir = directory}).value();
    const Queue queue = node.create_queue("orders").value();
    for (int i = 0; i < 10; ++i) queue.send("order").value();
    if (closes) node.close().value();
  }
  CHECK((std::filesystem::file_size(directory + "/log/journal") == 4096) == closes);
  auto node = Node::open({.data_dir = directory}).value();
  CHECK(node.open_queue("orders").value().statistics().value().ready == 10);
}

}  // namespace
}  // namespace peerq::test
