// Backup, restore, recovery and repair of a cluster that has spread queues.

#include <array>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>
#include <memory>

#include "api/calls.hpp"
#include "harness/storage/whole_file.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/clustered.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/backup.hpp"
#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq::test {

using Catch::Matchers::ContainsSubstring;

namespace {

/// Opens the directory as the only member of a cluster, at the address of `peer`. A restored directory has
/// the id of the leader that it was copied from, which its certificate must name.
Result<void> open_alone(Clustered& cluster, std::size_t peer, const std::string& directory) {
  NodeOptions options = cluster.options(peer);
  options.data_dir = directory;
  options.cluster->peers = {cluster.address(peer)};
  if (cluster.address(peer).starts_with("tls://")) {
    const CertificateFiles files = cluster.authority().issue("alone", of_peer(peer_id_of(directory).value()));
    options.cluster->tls.certificate_file = files.certificate;
    options.cluster->tls.key_file = files.key;
  }
  return cluster.open(peer, options);
}

/// The peers 0 to 2 store `jobs`, with 20 messages on the shards 4 and 5. Peer 3 has no replica.
void fill_cluster(Clustered& cluster) {
  cluster.open();
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(2)));
  REQUIRE(parts_among(send_all(cluster.node(0).open_queue("jobs").value(), one_per_group(20))) == 2);
  REQUIRE(cluster.node(0).add_peer(cluster.address(3), {.votes = false}));
  REQUIRE(cluster.open(3));
  REQUIRE(eventually([&] {
    const auto status = cluster.node(3).cluster_status();
    return status && status->shards.size() == 2 && status->is_settled();
  }));
}

/// How many messages the queue has, or one of its parts.
std::size_t listed_count(const Queue& queue, std::optional<std::uint32_t> part = {}) {
  std::size_t count = 0;
  for (std::optional<std::uint64_t> after = 0; after;) {
    const ListPage page = queue.list({.after = *after}).value();
    for (const MessageSummary& message : page.messages)
      count += !part || engine::part_of(message.id.incarnation) == *part ? 1 : 0;
    after = page.next;
  }
  return count;
}

/// Whether the shard has a leader and three sound replicas.
bool is_repaired(const ClusterStatus& status) {
  const auto& replicas = status.shards.at(0).replicas;
  return status.is_settled() && replicas.size() == 3 && std::ranges::all_of(replicas, [](const auto& one) {
           return one.reachable == true && !one.is_lost && one.problem == PeerProblem::none;
         });
}

}  // namespace

TEST_CASE("a peer without replicas backs up the whole cluster, which is restored as one peer (S58, S84)",
          "[cluster][backup]") {
  const bool by_client = GENERATE(false, true);
  Clustered cluster(4, 3);
  fill_cluster(cluster);
  cluster.admit_client();
  const Queue jobs = cluster.node(0).open_queue("jobs").value();
  const std::string receipt =
      jobs.receive({.visibility_timeout = std::chrono::hours(1)}).value().at(0).receipt();
  const std::string three_mebibytes(3 << 20, 'x');
  REQUIRE(cluster.node(0)
              .create_queue("large", spread_over(1, {.max_message_size = 4 << 20}))
              .value()
              .send(three_mebibytes));
  REQUIRE(cluster.node(0).create_queue("plain").value().send("shared"));
  const std::string copy = cluster.directory().inside("backup");
  const auto made = by_client ? cluster.connect({3}).value().backup(copy) : cluster.node(3).backup(copy);
  REQUIRE_NOTHROW(made.value());
  CHECK_FALSE(std::filesystem::exists(cluster.directory_of(3) + "/shards"));
  for (std::size_t peer = 0; peer < 4; ++peer) cluster.abandon(peer);

  const std::string data = cluster.directory().inside("restored");
  REQUIRE(restore(copy, data));
  CHECK(recover_from_lost_majority(data, {.address = cluster.address(0)}).value().missing_shards.empty());
  REQUIRE(open_alone(cluster, 0, data));
  const Queue restored = cluster.node(0).open_queue("jobs").value();
  CHECK(restored.erase(receipt).error() == errc::stale_receipt);
  CHECK(listed_count(restored) == 20);
  CHECK((next_body(cluster.node(0).open_queue("large").value()) == three_mebibytes));
  CHECK(next_body(cluster.node(0).open_queue("plain").value()) == "shared");
}

TEST_CASE("a backup starts again when a leader fails, and needs an administrator (S84)", "[backup]") {
  Clustered cluster(4, 3, "tcp");
  fill_cluster(cluster);
  cluster.admit_client();
  std::optional<std::size_t> failed;
  const auto fail_leader = [&](const Progress&) {
    if (!failed) cluster.abandon(failed.emplace(cluster.leader()));
  };
  const std::string copy = cluster.directory().inside("backup");
  const auto made = cluster.node(3).backup(copy, {.progress = fail_leader});
  REQUIRE_NOTHROW(made.value());
  CHECK(inspect(copy).value().shards.size() == 5);

  Client client = cluster.connect({3}).value();
  REQUIRE(cluster.node(3).update_user("ann", {.administrator = false}));
  CHECK(client.backup(cluster.directory().inside("denied")).error() == errc::permission_denied);
}

TEST_CASE("a recovery names the shards that it lacks, and takes them from other peers or gives them up (S84)",
          "[backup]") {
  Clustered cluster(4, 3, "inproc");
  fill_cluster(cluster);
  const std::size_t on_first = listed_count(cluster.node(0).open_queue("jobs").value(), 0);
  for (std::size_t peer = 4; peer-- > 0;) cluster.close(peer);
  const std::string data = cluster.directory_of(3);
  const Error refused = recover_from_lost_majority(data).error();
  CHECK(refused == errc::not_supported);
  CHECK_THAT(refused.detail, ContainsSubstring("of shard 4 (queue jobs) and shard 5 (queue jobs)."));
  CHECK(backup(data, cluster.directory().inside("backup")).error() == errc::not_supported);

  const bool gives_up = GENERATE(false, true);
  std::filesystem::create_directory(data + "/shards");
  for (std::size_t peer = 0; peer < 3; ++peer) {
    for (const auto& replica : std::filesystem::directory_iterator(cluster.directory_of(peer) + "/shards")) {
      const std::string name = replica.path().filename();
      if (!gives_up || name.starts_with("4-"))
        std::filesystem::rename(replica.path(), data + "/shards/" + name);
    }
  }
  const RecoverySummary summary =
      recover_from_lost_majority(data, {.allow_missing_shards = gives_up}).value();
  REQUIRE(summary.missing_shards.size() == (gives_up ? 1 : 0));
  if (gives_up) {
    CHECK(summary.missing_shards[0].id == 5);
    CHECK(summary.missing_shards[0].queues == std::vector<std::string>{"jobs"});
    CHECK_THAT(summary.warning, ContainsSubstring("shard 5 (queue jobs)"));
  }
  REQUIRE(open_alone(cluster, 3, data));
  const Queue queue = cluster.node(3).open_queue("jobs").value();
  CHECK(drain_bodies(queue).size() == (gives_up ? on_first : 20));
  CHECK(parts_among(send_all(queue, one_per_group(20))) == 2);

  // The new cluster replicates the shards again.
  std::filesystem::remove_all(cluster.directory_of(0));
  REQUIRE(cluster.node(3).add_peer(cluster.address(0)));
  NodeOptions joining = cluster.options(0);
  joining.cluster->peers = {cluster.address(3)};
  REQUIRE(cluster.open(0, joining));
  CHECK(eventually([&] {
    const ClusterStatus status = cluster.node(3).cluster_status().value();
    return status.is_settled() && replicas_on(status, cluster.id_at(3, 0)) == 2;
  }));
}

TEST_CASE("a recovery refuses a damaged replica, and says how to continue without it (S84)", "[backup]") {
  const bool has_copy = GENERATE(false, true);
  const bool is_unusable = GENERATE(false, true);
  CAPTURE(has_copy, is_unusable);
  OpenedCluster cluster(1, 1, "inproc");
  const std::string body = "the body that gets damaged";
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)).value().send(body));
  cluster.close(0);
  const std::string data = cluster.directory_of(0);
  const std::string damaged = data + (has_copy ? "/shards/4-2" : "/shards/4-1");
  if (has_copy)
    std::filesystem::copy(data + "/shards/4-1", damaged, std::filesystem::copy_options::recursive);
  std::string bytes = read_file(damaged + "/state/data.mdb");
  REQUIRE(bytes.contains(body));
  for (std::size_t at = bytes.find(body); at != std::string::npos; at = bytes.find(body)) bytes[at] ^= 1;
  write_file(damaged + "/state/data.mdb", is_unusable ? std::string(bytes.size(), 'x') : bytes);

  const Error refused = recover_from_lost_majority(data, {.allow_missing_shards = true}).error();
  CHECK(refused == errc::corrupt);
  CHECK_THAT(refused.detail, ContainsSubstring("move " + damaged + " out of the data directory"));
  std::filesystem::remove_all(damaged);
  const RecoverySummary summary =
      recover_from_lost_majority(data, {.allow_missing_shards = !has_copy}).value();
  CHECK(summary.missing_shards.size() == (has_copy ? 0U : 1U));
  REQUIRE(cluster.open(0));
  CHECK(drain_bodies(cluster.node(0).open_queue("jobs").value()) ==
        std::vector<std::string>(has_copy ? 1U : 0U, body));
}

TEST_CASE("a recovery does not report an unreadable replica as corrupt (S84)", "[backup]") {
  OpenedCluster cluster(1, 1, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)).value().send("intact"));
  cluster.close(0);
  const std::string data = cluster.directory_of(0);
  const std::string file = data + "/shards/4-1/state/data.mdb";
  const std::string saved = cluster.directory().inside("saved");
  std::filesystem::rename(file, saved);
  std::filesystem::create_symlink("data.mdb", file);  // unlike a file mode, a loop also stops the superuser

  const Error refused = recover_from_lost_majority(data, {.allow_missing_shards = true}).error();
  CHECK(refused == errc::data_dir_unsupported);
  CHECK_THAT(refused.detail, ContainsSubstring(file) && !ContainsSubstring("out of the data directory"));
  std::filesystem::rename(saved, file);
  REQUIRE(recover_from_lost_majority(data));
  REQUIRE(cluster.open(0));
  CHECK(drain_bodies(cluster.node(0).open_queue("jobs").value()) == std::vector<std::string>{"intact"});
}

TEST_CASE("after a recovery from shards of different ages, a dead letter is stored once (S41, S84)",
          "[backup]") {
  OpenedCluster cluster(1, 1, "inproc");
  REQUIRE(cluster.node(0).create_queue("dead", spread_over(1)));
  REQUIRE(cluster.node(0)
              .create_queue("jobs", spread_over(1, {.max_receives = 1, .dead_letter_queue = "dead"}))
              .value()
              .send("poison"));
  const auto dead_letter = [&] {
    const Queue jobs = cluster.node(0).open_queue("jobs").value();
    REQUIRE(jobs.nack(jobs.receive({.wait = wait_limit}).value()));
    REQUIRE(eventually([&] { return jobs.statistics().value().dead_lettered == 1; }));
  };
  const std::string source = cluster.directory_of(0) + "/shards/5-2";
  const std::string older = cluster.directory().inside("older");
  cluster.close(0);
  std::filesystem::copy(source, older, std::filesystem::copy_options::recursive);
  REQUIRE(cluster.open(0));
  dead_letter();
  cluster.close(0);
  std::filesystem::remove_all(source);
  std::filesystem::rename(older, source);

  REQUIRE(recover_from_lost_majority(cluster.directory_of(0)));
  REQUIRE(cluster.open(0));
  dead_letter();
  CHECK(drain_bodies(cluster.node(0).open_queue("dead").value()) == std::vector<std::string>{"poison"});
}

TEST_CASE("after a recovery, a shard that is newer than the catalog follows the catalog (S84)", "[backup]") {
  OpenedCluster cluster(1, 1, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)).value().send("first"));
  const std::string data = cluster.directory_of(0);
  const std::string older = cluster.directory().inside("older");
  cluster.close(0);
  std::filesystem::copy(data, older, std::filesystem::copy_options::recursive);
  REQUIRE(cluster.open(0));
  REQUIRE(cluster.node(0).update_queue("jobs", spread_over(1, {.max_receives = 9})));
  REQUIRE(cluster.node(0).open_queue("jobs").value().pause());
  cluster.close(0);
  std::filesystem::remove_all(older + "/shards");
  std::filesystem::rename(data + "/shards", older + "/shards");

  REQUIRE(recover_from_lost_majority(older));
  REQUIRE(open_alone(cluster, 0, older));
  const Queue jobs = cluster.node(0).open_queue("jobs").value();
  CHECK(next_body(jobs) == "first");  // the pause was lost
  REQUIRE(cluster.node(0).update_queue("jobs", spread_over(1, {.max_messages = 1})));
  CHECK(jobs.send("second"));
  CHECK(jobs.send("third").error() == errc::queue_full);
}

TEST_CASE("a backup warns of the interval queues that other peers store (S82)", "[backup]") {
  const bool has_shards = GENERATE(false, true);
  OpenedCluster cluster(3, 0, "inproc");
  const auto log = std::make_shared<RecordedLog>();
  NodeOptions observed = cluster.options(0);
  observed.observer = log;
  cluster.close(0);
  REQUIRE(cluster.open(0, observed));
  Node& node = cluster.node(0);
  if (has_shards) REQUIRE(eventually([&] { return node.create_queue("jobs", spread_over(1)).has_value(); }));
  const std::size_t leader = has_shards ? 1 : 0;
  REQUIRE(eventually([&] { return node.transfer_leadership(cluster.id_at(0, leader)).has_value(); }));
  REQUIRE(cluster.leader() == leader);
  REQUIRE(cluster.node(leader).create_queue("near", {.durability = Durability::interval}));
  REQUIRE(cluster.node(2).create_queue("volatile", {.durability = Durability::memory}));
  REQUIRE(node.backup(cluster.directory().inside("complete")));
  CHECK(log->count(LogLevel::warning, "the backup") == 0);

  REQUIRE(cluster.node(2).create_queue("far", {.durability = Durability::interval}));
  REQUIRE(node.backup(cluster.directory().inside("partial")));
  CHECK(log->count(LogLevel::warning, "home is not peer " + std::to_string(cluster.id_at(0, leader)) +
                                          ": far (peer " + std::to_string(cluster.id_at(0, 2)) + ");") == 1);
}

TEST_CASE("a backup starts again when a shard is retired (S84)", "[backup]") {
  const bool by_client = GENERATE(false, true);
  CAPTURE(by_client);
  OpenedCluster cluster(3, 0, "inproc");
  cluster.admit_client();
  Node& node = cluster.node(0);
  REQUIRE(eventually([&] { return node.create_queue("kept", spread_over(1)).has_value(); }));
  REQUIRE(node.create_queue("deleted", spread_over(1)));
  REQUIRE(node.delete_queue("deleted"));
  // The balancer would wait ten minutes.
  const auto is_retired = [&] {
    for (std::uint64_t version = 1; version < 5; ++version) {
      (void)detail::execute(
          *detail::Access::state(node),
          engine::ChangeShards{.verb = engine::ShardVerb::retire, .shard = ShardId(5), .version = version});
    }
    return std::ranges::all_of(std::array{0U, 1U, 2U}, [&](std::size_t peer) {
      return cluster.node(peer).cluster_status().value().shards.size() == 1;
    });
  };
  bool was_retired = false;
  const BackupOptions options{
      .progress = [&](const Progress&) { was_retired = was_retired || eventually(is_retired); }};
  const std::string copy = cluster.directory().inside("backup");
  const auto made =
      by_client ? cluster.connect({0}).value().backup(copy, options) : node.backup(copy, options);
  REQUIRE_NOTHROW(made.value());
  REQUIRE(was_retired);
  CHECK(inspect(copy).value().shards.size() == 4);
}

TEST_CASE("a replica with damaged files is rebuilt or replaced while the cluster runs (S55, S84)") {
  const bool is_unusable = GENERATE(false, true);
  CAPTURE(is_unusable);
  OpenedCluster cluster(3, 0, "inproc");
  REQUIRE(cluster.node(0).create_queue("jobs", spread_over(1)));
  const std::string body = "the body that gets damaged";
  REQUIRE(cluster.node(0).open_queue("jobs").value().send(body));
  const auto status = [&] { return cluster.node(0).cluster_status().value(); };
  REQUIRE(eventually([&] { return is_repaired(status()); }));
  const std::size_t damaged = 1;
  REQUIRE(cluster.node(0).open_queue("jobs").value().send("second"));
  REQUIRE(eventually([&] {
    const auto own = cluster.node(damaged).open_queue("jobs").value().list({.stale_ok = true});
    return own && own->messages.size() == 2;
  }));
  cluster.close(damaged);
  const std::string replica =
      std::filesystem::directory_iterator(cluster.directory_of(damaged) + "/shards")->path();
  std::string bytes = read_file(replica + "/state/data.mdb");
  REQUIRE(bytes.contains(body));
  for (std::size_t at = bytes.find(body); at != std::string::npos; at = bytes.find(body)) bytes[at] ^= 1;
  write_file(replica + "/state/data.mdb", is_unusable ? std::string(bytes.size(), 'x') : bytes);

  const auto log = std::make_shared<RecordedLog>();
  NodeOptions observed = cluster.options(damaged);
  observed.observer = log;
  REQUIRE(cluster.open(damaged, observed));
  const Queue queue = cluster.node(damaged).open_queue("jobs").value();
  REQUIRE(eventually([&] {
    const auto page = queue.list({.stale_ok = true});  // reads this peer's replica
    if (page && !page->messages.empty()) REQUIRE(page->messages.at(0).body == body);
    return is_unusable ? !std::filesystem::exists(replica)
                       : log->count(LogLevel::info, "shard: rebuilt") == 1;
  }));
  CHECK(std::filesystem::exists(replica + "/damaged-1/BACKUP") == !is_unusable);
  CHECK(log->count(LogLevel::warning, "the copy is deleted with this replica") == (is_unusable ? 0 : 1));
  REQUIRE(eventually([&] { return is_repaired(status()); }));
  cluster.abandon(2);
  CHECK(drain_bodies(queue) == std::vector<std::string>{body, "second"});
}

}  // namespace peerq::test
