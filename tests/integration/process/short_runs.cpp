// Lease time across real processes that live for a moment each.

#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "adapters/storage/clock_file.hpp"
#include "integration/support/child_process.hpp"
#include "peerq/peerq.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("process: a lease ends while its killed holder is gone (S2)", "[process]") {
  const std::string kind = GENERATE("shared", "spread", "sole peer");
  CAPTURE(kind);
  const TemporaryDirectory parent;
  const auto open = [&] {
    NodeOptions options{.data_dir = parent.inside("data")};
    if (kind == "sole peer") {
      options.cluster = ClusterOptions{
          .address = "inproc://only", .peers = {"inproc://only"}, .transports = {make_inproc_transport()}};
    }
    return Node::open(options).value();
  };
  const std::string killed = in_child([&] {
    Node node = open();
    const auto placement = kind == "spread" ? QueuePlacement::spread : QueuePlacement::unset;
    const Queue queue = node.create_queue("jobs", {.placement = placement}).value();
    for (const Milliseconds lease : {Milliseconds(1h), Milliseconds(1s)}) {
      queue.send(lease == 1s ? "short" : "long").value();
      (void)queue.receive({.wait = wait_limit, .visibility_timeout = lease}).value().at(0);
    }
    ::kill(::getpid(), SIGKILL);
    return std::string("survived");
  });
  REQUIRE(killed.starts_with("child: "));
  std::this_thread::sleep_for(1'100ms);
  const std::string received = in_child([&] {
    Node node = open();
    std::string bodies;
    for (const Delivery& one : node.open_queue("jobs").value().receive({.max_messages = 10}).value())
      bodies += one.body();
    return bodies;
  });
  CHECK(received == "short");
}

TEST_CASE("process: the clock file keeps a record for each shard, and ignores a corrupt one", "[process]") {
  const TemporaryDirectory directory;
  const port::ClockRecord record{
      .machine = 1, .boot = 2, .uptime = 3us, .stamps = {{4}, {5}}, .clock = {6}, .term = Term(7)};
  for (const ShardId shard : {data_shard, ShardId(40)})
    REQUIRE(storage::open_clock_file(directory.path(), {})->write(shard, record));
  std::fstream(directory.inside("CLOCK"), std::ios::in | std::ios::out).seekp(64 + 16).put('x');
  const auto records = storage::open_clock_file(directory.path(), {});
  CHECK(records->read(ShardId(40)) == record);
  for (const ShardId shard : {catalog_shard, data_shard, ShardId(41)}) CHECK_FALSE(records->read(shard));
}

TEST_CASE("process: the boot is identified by its id, and its start by the time namespace", "[process]") {
  const TemporaryDirectory root;
  CHECK(storage::read_boot(root.path()).id == 0);
  std::filesystem::create_directories(root.inside("proc/sys/kernel/random"));
  std::filesystem::create_directories(root.inside("proc/self/ns"));
  std::ofstream(root.inside("proc/sys/kernel/random/boot_id")) << "one\n";
  const port::Boot first = storage::read_boot(root.path());
  CHECK(first.id != 0);
  CHECK(first.began == SteadyTime());

  std::ofstream(root.inside("proc/self/timens_offsets")) << "monotonic   5   0\nboottime   -7   250\n";
  CHECK(storage::read_boot(root.path()).id == first.id);
  CHECK(storage::read_boot(root.path()).began == SteadyTime{-7'000'000'000 + 250});
  std::ofstream(root.inside("proc/sys/kernel/random/boot_id")) << "two\n";
  CHECK(storage::read_boot(root.path()).id != first.id);

  std::filesystem::create_symlink("time:[2]", root.inside("proc/self/ns/time_for_children"));
  CHECK(storage::read_boot(root.path()).id == 0);
}

}  // namespace
}  // namespace peerq::test
