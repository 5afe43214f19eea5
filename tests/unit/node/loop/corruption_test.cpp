// Reads that hit a corrupt row report the corruption instead of an empty result.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "harness/storage/whole_file.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq {
namespace {

/// Returns the first error from reading the queue and its only message, or ok if both are found.
errc first_read_error(const std::string& directory) {
  auto node = Node::open({.data_dir = directory});
  if (!node) return node.error().code;
  const auto listed = node->list_queues({});
  if (!listed) return listed.error().code;
  CHECK(listed->size() == 1);
  const auto queue = node->open_queue("orders");
  if (!queue) return queue.error().code;
  const auto received = queue->receive();
  if (!received) return received.error().code;
  CHECK(received->size() == 1);
  return errc::ok;
}

TEST_CASE("corrupt queue rows are reported as corruption, never as a missing queue or message") {
  test::TemporaryDirectory scratch("damage");
  const std::string good = scratch.path() + "/good";
  {
    auto node = Node::open({.data_dir = good}).value();
    REQUIRE(node.create_queue("orders").value().send("acknowledged"));
    REQUIRE(node.close());
  }
  const std::string state = test::read_file(good + "/state/data.mdb");
  std::size_t found = 0;
  for (auto at = state.find("orders"); at != std::string::npos; at = state.find("orders", at + 1)) {
    const std::string damaged = scratch.path() + "/at-" + std::to_string(at);
    std::filesystem::copy(good, damaged, std::filesystem::copy_options::recursive);
    std::string bytes = state;
    bytes[at + 2] = static_cast<char>(bytes[at + 2] ^ 1);
    test::write_file(damaged + "/state/data.mdb", bytes);
    const errc met = first_read_error(damaged);
    INFO("at " << at << ": " << name_of(met));
    CHECK((met == errc::ok || met == errc::corrupt));
    if (met == errc::corrupt) ++found;
  }
  CHECK(found >= 3);
}

}  // namespace
}  // namespace peerq
