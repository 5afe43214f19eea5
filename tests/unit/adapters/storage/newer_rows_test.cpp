// A row with a valid checksum and unknown fields was written by a newer version. It is never corrupt.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "adapters/storage/shards/replica_directories.hpp"
#include "harness/storage/newer_data.hpp"
#include "harness/storage/rebuilt.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "peerq/peerq.hpp"
#include "peerq/salvage.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;
using engine::TableId;

void check_is_newer(const Error& error) {
  CAPTURE(error.text());
  CHECK(error == errc::version_mismatch);
  CHECK(error.detail.contains("upgrade"));
  CHECK(!error.detail.contains("salvage"));
}

void store_one_job(Node& node, QueuePlacement placement = QueuePlacement::shared) {
  const Queue queue = node.create_queue("jobs", {.type = QueueType::fifo, .placement = placement}).value();
  queue.send("job", {.group_id = "group", .deduplication_id = "id"}).value();
  node.add_user("shop", {}).value();
}

void make_directory_with_job(const std::string& path, QueuePlacement placement = QueuePlacement::shared) {
  Node node = Node::open({.data_dir = path}).value();
  store_one_job(node, placement);
  node.close().value();
}

/// The first error of a program that opens the directory, repeats the send and receives the job.
Error first_error_in(const std::string& path) {
  auto node = Node::open({.data_dir = path});
  if (!node) return node.error();
  const auto queue = node->open_queue("jobs");
  if (!queue) return queue.error();
  const auto sent = queue->send("job", {.group_id = "group", .deduplication_id = "id"});
  return sent ? queue->receive().error() : sent.error();
}

}  // namespace

TEST_CASE("newer rows: a node and the tools ask for an upgrade, and salvage refuses") {
  const auto [shard, table] = GENERATE(
      std::pair(data_shard, TableId::shard), std::pair(data_shard, TableId::queues),
      std::pair(data_shard, TableId::messages), std::pair(data_shard, TableId::groups),
      std::pair(data_shard, TableId::deduplication), std::pair(catalog_shard, TableId::catalog_queues));
  CAPTURE(shard.value, table);
  const TemporaryDirectory scratch;
  make_directory_with_job(scratch.inside("data"));
  add_fields_to_row(scratch.inside("data"), shard, table);

  check_is_newer(inspect(scratch.inside("data"), {.check = true}).error());
  check_is_newer(salvage(scratch.inside("data"), scratch.inside("saved")).error());
  CHECK_FALSE(std::filesystem::exists(scratch.inside("saved")));
  check_is_newer(backup(scratch.inside("data"), scratch.inside("backup")).error());
  // A call that meets the row after it was logged has an unknown outcome.
  const std::string text = first_error_in(scratch.inside("data")).text();
  CHECK_THAT(text, ContainsSubstring("version_mismatch: ") && ContainsSubstring("upgrade peerq") &&
                       !ContainsSubstring("salvage"));
}

TEST_CASE("newer rows: a backup that has one is not restored") {
  const TemporaryDirectory scratch;
  make_directory_with_job(scratch.inside("data"));
  add_fields_to_row(scratch.inside("data"), data_shard, TableId::messages);
  const auto store = open_store_of_version(scratch.inside("data"), engine::entry_version).value();
  store->copier()->copy(scratch.inside("backup"), {.check = false}).value();
  check_is_newer(restore(scratch.inside("backup"), scratch.inside("restored")).error());
  check_is_newer(inspect(scratch.inside("backup"), {.check = true}).error());
}

TEST_CASE("newer rows: one in a replica of a spread shard stops a check and a salvage") {
  const TemporaryDirectory scratch;
  make_directory_with_job(scratch.inside("data"), QueuePlacement::spread);
  const port::ReplicaName replica = storage::list_replicas(scratch.inside("data")).value().present.at(0);
  add_fields_to_row(scratch.inside("data/") + storage::replica_path(replica), data_shard, TableId::messages);
  check_is_newer(inspect(scratch.inside("data"), {.check = true}).error());
  check_is_newer(salvage(scratch.inside("data"), scratch.inside("saved")).error());
}

TEST_CASE("newer rows: a machine that has met one applies and saves nothing more, and sends no snapshot") {
  const TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  driver.open().value();
  driver.create_queue().value();
  driver.send(1, "job").value();
  driver.checkpoint().value();
  driver.close();
  add_fields_to_row(scratch.inside("data"), data_shard, TableId::messages);
  driver.open().value();
  check_is_newer(driver.machine().stream(1 << 20)->next().error());
  check_is_newer(driver.receive(1).error());
  check_is_newer(driver.machine().damage());
}

TEST_CASE("newer rows: a snapshot that has one is not installed") {
  const TableId table = GENERATE(TableId::ready, TableId::shard, static_cast<TableId>(200));
  std::string key;
  std::string row;
  if (table == TableId::shard) {
    engine::encode_row(engine::ShardRow(), row);
  } else {
    engine::encode_key<engine::ReadyRow>({QueueId(1), Sequence{1}}, key);
  }
  storage::ChunkWriter chunk(1);
  chunk.add(table, key, row + std::string(64, '\0'));
  const TemporaryDirectory scratch;
  const auto store = open_store_of_version(scratch.inside("data"), engine::entry_version).value();
  const Chunks chunks{chunk.finish({.shard = data_shard, .applied = LogIndex(5), .last = true})};
  check_is_newer(replace_state(*store, data_shard, chunks).error());
}

TEST_CASE("newer rows: a peer stops its shard, and is neither quarantined nor rebuilt") {
  const TemporaryDirectory scratch;
  const auto transport = make_inproc_transport();
  const std::vector<std::string> addresses{"inproc://0", "inproc://1", "inproc://2"};
  const auto open_peers = [&] {
    std::vector<std::future<Result<Node>>> opening;
    for (std::size_t i = 0; i < addresses.size(); ++i) {
      const ClusterOptions cluster{.address = addresses[i], .peers = addresses, .transports = {transport}};
      opening.push_back(
          std::async(std::launch::async, &Node::open,
                     NodeOptions{.data_dir = scratch.inside(std::to_string(i)), .cluster = cluster}));
    }
    std::vector<Node> peers;
    for (auto& one : opening) peers.push_back(one.get().value());
    return peers;
  };
  std::vector<Node> peers = open_peers();
  store_one_job(peers[0]);
  const std::uint64_t applied = peers[0].cluster_status().value().applied;
  wait_until("the third peer has applied the job",
             [&] { return peers[2].cluster_status().value().applied >= applied; });
  for (Node& peer : peers) peer.close().value();
  peers.clear();
  add_fields_to_row(scratch.inside("2"), data_shard, TableId::messages);

  peers = open_peers();
  CHECK(peers[0].open_queue("jobs").value().receive().has_value());
  PeerProblem problem = PeerProblem::none;
  wait_until("the third peer has a problem", [&] {
    for (const PeerStatus& peer : peers[0].cluster_status().value().peers) {
      if (peer.address == addresses[2]) problem = peer.problem;
    }
    return problem != PeerProblem::none || has_rebuilt_a_shard(scratch.inside("2"));
  });
  CHECK(problem == PeerProblem::version_too_old);
  peers.clear();
  CHECK_FALSE(has_rebuilt_a_shard(scratch.inside("2")));
}

}  // namespace peerq::test
