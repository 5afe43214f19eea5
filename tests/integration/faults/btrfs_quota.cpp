// A btrfs subvolume with a quota, of which statfs reports nothing.

#include <fmt/format.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>

#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/mounted_disk.hpp"

namespace peerq::test::btrfs_quota {
namespace {

/// A subvolume that may hold 40 MiB, on a much larger disk. peerq cannot see the quota of a group.
class Subvolume : public MountedDisk {
 public:
  explicit Subvolume(bool is_in_group) : MountedDisk("600M", "mkfs.btrfs -q") {
    run("btrfs quota enable . && btrfs quota rescan -w . && btrfs subvolume create limited");
    if (is_in_group) run("btrfs qgroup create 1/1 . && btrfs qgroup assign 0/256 1/1 .");
    run(fmt::format("btrfs quota rescan -w . && btrfs qgroup limit 40M {} .", is_in_group ? "1/1" : "0/256"));
  }

  std::string data() const { return inside("limited/data"); }
  Result<Node> open() const { return Node::open({.data_dir = data(), .call_timeout = wait_limit}); }

  /// Another program takes all that the quota leaves.
  void fill() const {
    run("for size in 1M 64K 4K 4K; do dd if=/dev/zero of=limited/filler bs=$size oflag=append conv=notrunc "
        "2>&1; sync -f .; done");
  }
  void remove(const std::string& name) const { run(fmt::format("rm limited/{} && sync -f .", name)); }
};

std::string body_of(int number) { return fmt::format("{:<100000}", number); }

/// Sends the messages from the number `count` on until the disk is full, and returns the new count.
int fill(const Queue& queue, int count) {
  auto sent = queue.send(body_of(count));
  while (sent) sent = queue.send(body_of(++count));
  CHECK(sent.error() == errc::storage_full);
  return count;
}

/// Receives and deletes the messages with the numbers below `count`, which must be all.
void drain(const Queue& queue, int count) {
  for (int number = 0; number < count; ++number) {
    const auto received = queue.receive().value();
    REQUIRE(received.size() == 1);
    CHECK((received.front().body() == body_of(number)));
    REQUIRE(received.front().erase());
  }
  CHECK(queue.receive().value().empty());
}

TEST_CASE("btrfs quota: a queue fills, restarts and drains (S54)", "[disk][loop_device]") {
  const Subvolume subvolume(false);
  auto node = subvolume.open().value();
  auto queue = node.create_queue("orders").value();
  const int count = fill(queue, 0);
  CHECK(count > 40);
  REQUIRE(node.close());
  node = subvolume.open().value();
  queue = node.open_queue("orders").value();
  drain(queue, count);
  CHECK(eventually([&] { return queue.send("again").has_value(); }));
  CHECK(node.close());
}

TEST_CASE("btrfs quota: after others have used it up, a directory is backed up, opens and drains (S54)",
          "[disk][loop_device]") {
  const bool is_in_group = GENERATE(false, true);
  CAPTURE(is_in_group);
  const Subvolume subvolume(is_in_group);
  auto node = subvolume.open().value();
  auto queue = node.create_queue("orders").value();
  constexpr int count = 12;
  for (int number = 0; number < count; ++number) REQUIRE(queue.send(body_of(number)));
  REQUIRE(node.close());
  subvolume.fill();
  const TemporaryDirectory elsewhere;
  CHECK(backup(subvolume.data(), elsewhere.inside("backup")));
  node = subvolume.open().value();
  queue = node.open_queue("orders").value();
  drain(queue, fill(queue, count));
  subvolume.remove("filler");
  CHECK(eventually([&] { return queue.send(body_of(0)).has_value(); }));
  CHECK(node.close());
}

TEST_CASE("btrfs quota: without a reserve, an open gets storage_full (S54)", "[disk][loop_device]") {
  const Subvolume subvolume(false);
  auto node = subvolume.open().value();
  REQUIRE(node.create_queue("orders").value().send(body_of(0)));
  REQUIRE(node.close());
  subvolume.remove("data/RESERVE");
  subvolume.fill();
  CHECK(subvolume.open().error() == errc::storage_full);
  subvolume.remove("filler");
  node = subvolume.open().value();
  drain(node.open_queue("orders").value(), 1);
}

}  // namespace
}  // namespace peerq::test::btrfs_quota
