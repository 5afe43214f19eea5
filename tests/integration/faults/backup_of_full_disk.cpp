// Backing up a directory whose disk is full.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdint>
#include <string>

#include "peerq/peerq.hpp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

TEST_CASE("a directory on a full disk is backed up to another disk (S54)", "[backup]") {
  const std::string way = GENERATE("node", "server", "closed", "never opened");
  CAPTURE(way);
  const TemporaryDirectory temporary;
  const sandbox::SmallDisk disk(temporary.inside("disk"), 8);
  const std::string data = temporary.inside("disk/data");
  const std::string copy = temporary.inside("copy");
  std::uint64_t sent = 0;
  Node node = Node::open({.data_dir = data, .shared = true}).value();
  const Queue queue = node.create_queue("jobs").value();
  for (; sent < 20; ++sent) queue.send(std::string(10'000, 'x')).value();
  disk.fill();
  while (queue.send(std::string(10'000, 'x'))) ++sent;
  disk.fill();
  if (way == "node") node.backup(copy).value();
  if (way == "server") Client::open({.data_dir = data}).value().backup(copy).value();
  node.close().value();
  disk.fill();
  if (way == "closed") backup(data, copy).value();
  if (way == "never opened") {
    disk.resize(24);
    backup(data, temporary.inside("first")).value();
    restore(temporary.inside("first"), temporary.inside("disk/restored")).value();
    disk.fill();
    backup(temporary.inside("disk/restored"), copy).value();
  }
  restore(copy, temporary.inside("restored")).value();
  Node restored = Node::open({.data_dir = temporary.inside("restored")}).value();
  CHECK(restored.open_queue("jobs").value().statistics().value().ready == sent);
}

}  // namespace peerq::test
