// Devices that start from copies of one data directory.

#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <fstream>
#include <set>

#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/place_file.hpp"
#include "integration/bridge/ends.hpp"
#include "peerq/backup.hpp"

namespace peerq::test::bridges {
namespace {

Node open_copy_of(const Device& image, const std::string& name) {
  const std::string path = image.directory.inside(name);
  std::filesystem::copy(image.path, path, std::filesystem::copy_options::recursive);
  return Node::open({.data_dir = path}).value();
}

MessageId send_reading(Node& node) { return node.open_queue("outbox").value().send("21").value().id; }

TEST_CASE("S58 copies of a directory give new messages different ids, and stored messages keep theirs") {
  const Durability durability = GENERATE(Durability::sync, Durability::interval);
  const bool is_of_last_release = GENERATE(false, true);
  CAPTURE(durability, is_of_last_release);
  Device image({.durability = durability});
  const MessageId stored = send_reading(image.device);
  REQUIRE(image.device.close(wait_limit));
  if (is_of_last_release) std::filesystem::remove(image.path + "/PLACE");
  std::set<MessageId> ids;
  for (const char* name : {"one", "two", "three"}) {
    Node copy = open_copy_of(image, name);
    const MessageId first = send_reading(copy);
    ids.insert(first);
    CHECK(copy.open_queue("outbox").value().peek().value().at(0).id == stored);
    REQUIRE(copy.close(wait_limit));
    Node restarted = Node::open({.data_dir = image.directory.inside(name)}).value();
    CHECK(send_reading(restarted).sequence == first.sequence.next());
  }
  CHECK(ids.size() == 3);
}

TEST_CASE("S59 a copy with a message in flight skips numbers at once, and keeps its receipts") {
  const Durability durability = GENERATE(Durability::sync, Durability::interval);
  CAPTURE(durability);
  Device image({.durability = durability});
  send_reading(image.device);
  const std::string receipt(image.outbox.receive({.visibility_timeout = 1h}).value().at(0).receipt());
  REQUIRE(image.device.close(wait_limit));
  Node one = open_copy_of(image, "one");
  Node two = open_copy_of(image, "two");
  CHECK(send_reading(one) != send_reading(two));
  CHECK(one.open_queue("outbox").value().erase(receipt));
  REQUIRE(two.close(wait_limit));
  Node restarted = Node::open({.data_dir = image.directory.inside("two")}).value();
  const errc expected = durability == Durability::sync ? errc::ok : errc::stale_receipt;
  CHECK(restarted.open_queue("outbox").value().erase(receipt).error() == expected);
}

TEST_CASE("S58 a restored directory counts as a copy, but does not keep its receipts") {
  Device image(QueueOptions{});
  send_reading(image.device);
  const std::string receipt(image.outbox.receive({.visibility_timeout = 1h}).value().at(0).receipt());
  REQUIRE(image.device.backup(image.directory.inside("backup")));
  REQUIRE(restore(image.directory.inside("backup"), image.directory.inside("restored")));
  Node restored = Node::open({.data_dir = image.directory.inside("restored")}).value();
  CHECK(restored.open_queue("outbox").value().erase(receipt).error() == errc::stale_receipt);
}

TEST_CASE("S58 a copy of a whole disk is recognized by its machine, and a reboot or a container is no copy") {
  const TemporaryDirectory root;
  const auto put = [&root](const std::string& name, const std::string& text) {
    const std::filesystem::path path = root.inside(name);
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  };
  const auto entropy = security::make_system_entropy();
  const auto floor_after_boot = [&](const std::string& boot, std::uint64_t current) {
    put("proc/sys/kernel/random/boot_id", boot);
    return storage::sequence_floor_at(root.path(), storage::read_place(root.path(), root.path()), current,
                                      *entropy);
  };
  put("sys/class/net/eth0/device", "");
  storage::record_first_place(root.path(), storage::read_place(root.path(), root.path()));
  put("sys/class/net/veth0/address", "virtual");
  CHECK(floor_after_boot("second", 1) == 0);

  put(GENERATE("etc/machine-id", "sys/class/net/eth0/address", "sys/firmware/devicetree/base/serial-number"),
      "other");
  CHECK(floor_after_boot("second", 1) == 0);
  const std::uint64_t floor = floor_after_boot("third", 1);
  CHECK(floor > std::uint64_t{1} << 32);
  CHECK(floor_after_boot("third", 1) == floor);  // a crash has lost the epoch
  CHECK(floor_after_boot("fourth", floor) == floor);
}

}  // namespace
}  // namespace peerq::test::bridges
