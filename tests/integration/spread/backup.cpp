// Backup and restore of a single node that has spread queues.

#include "peerq/backup.hpp"

#include <atomic>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <filesystem>
#include <thread>

#include "harness/storage/whole_file.hpp"
#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {

using Catch::Matchers::ContainsSubstring;

namespace {

/// Dead-letters the messages of `jobs` to `dead` and redrives them, until it is destroyed.
std::jthread keep_moving(const Queue& jobs, const Queue& dead, std::atomic<int>& rounds) {
  return std::jthread([jobs, dead, &rounds](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const auto got = jobs.receive({.max_messages = 3, .wait = 5ms, .visibility_timeout = 1h});
      if (got && !got->empty() && jobs.nack(*got)) ++rounds;
      (void)dead.redrive({.max_messages = 3});
    }
  });
}

}  // namespace

TEST_CASE("a backup has all spread queues, and its restore makes their receipts stale (S58, S84)",
          "[backup]") {
  const std::string how = GENERATE("running", "closed", "crashed");
  CAPTURE(how);
  const TemporaryDirectory directory;
  const std::string copy = directory.inside("backup");
  std::optional node = Node::open({.data_dir = directory.inside("data")}).value();
  const Queue jobs = node->create_queue("jobs", spread_over(3)).value();
  const auto ids = send_all(jobs, one_per_group(20));
  REQUIRE(parts_among(ids) == 3);
  REQUIRE(node->create_queue("plain").value().send("shared"));
  std::vector<std::string> receipts;
  while (receipts.size() < 20) {
    const auto got = jobs.receive({.max_messages = 20, .visibility_timeout = 1h}).value();
    for (const Delivery& delivery : got) receipts.push_back(delivery.receipt());
  }
  if (how == "closed") REQUIRE(node->close());
  if (how == "crashed") node.reset();  // the catalog's checkpoint does not have the shards
  Result<BackupSummary> made = errc::data_dir_locked;
  REQUIRE(eventually([&] {
    made = how == "running" ? node->backup(copy) : backup(directory.inside("data"), copy);
    return made.error() != errc::data_dir_locked;
  }));
  REQUIRE(made.error().detail.empty());
  const Inspection found = inspect(copy, {.check = true}).value();
  CHECK(found.damage_count == 0);
  CHECK(found.shards.size() == 6);

  CHECK(restore(copy, directory.inside("restored")).value().bytes == made.value().bytes);
  Node restored = Node::open({.data_dir = directory.inside("restored")}).value();
  const Queue queue = restored.open_queue("jobs").value();
  for (const std::string& receipt : receipts) CHECK(queue.erase(receipt).error() == errc::stale_receipt);
  const std::vector<Message> all = one_per_group(40);
  for (const MessageId id : send_all(queue, {all.begin() + 20, all.end()})) {
    CHECK(id.sequence.number() > std::uint64_t{1} << 32);
    CHECK(id.sequence.number() < std::uint64_t{1} << 54);
  }
  CHECK(listed_bodies(queue) == numbers_below(40));
  CHECK(drain_bodies(queue).size() == 20);
  CHECK(drain_bodies(restored.open_queue("plain").value()) == std::vector<std::string>{"shared"});
  CHECK(restored.create_queue("later", spread_over(6)).value().send("x"));
  REQUIRE(restored.close());
  CHECK(inspect(directory.inside("restored"), {.check = true}).value().damage_count == 0);
}

TEST_CASE("a backup has each message once while messages move between shards (S41, S84)", "[backup][heavy]") {
  const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
  OpenedNode opened;
  const Queue dead = opened.create("dead", {.placement = placement});
  const Queue jobs = opened.create("jobs", spread_over(1, {.max_receives = 1, .dead_letter_queue = "dead"}));
  send_all(jobs, one_per_group(60));
  constexpr int backups = 4;
  {
    std::atomic<int> rounds = 0;
    const std::jthread mover = keep_moving(jobs, dead, rounds);
    for (int i = 0; i < backups; ++i) {
      REQUIRE(eventually([&, before = rounds.load()] { return rounds > before + 25; }));
      REQUIRE(opened.node.backup(opened.directory.inside("backup" + std::to_string(i)), {.check = false}));
    }
  }
  for (int i = 0; i < backups; ++i) {
    const std::string data = opened.directory.inside("restored" + std::to_string(i));
    REQUIRE(restore(opened.directory.inside("backup" + std::to_string(i)), data));
    Node node = Node::open({.data_dir = data}).value();
    const Queue source = node.open_queue("jobs").value();
    const Queue target = node.open_queue("dead").value();
    REQUIRE(eventually([&] {
      const auto redrive = target.redrive_status().value();
      return (!redrive || redrive->finished) && target.statistics().value().moving == 0 &&
             source.statistics().value().moving == 0;
    }));
    std::multiset<std::string> bodies = listed_bodies(source);
    bodies.merge(listed_bodies(target));
    CHECK(bodies == numbers_below(60));
  }
}

TEST_CASE("a backup in which a spread shard is damaged or missing is refused whole", "[backup]") {
  OpenedNode opened;
  send_all(opened.create("jobs", spread_over(2)), one_per_group(20));
  const std::string copy = opened.directory.inside("backup");
  const std::string to = opened.directory.inside("restored");
  REQUIRE(opened.node.backup(copy));
  const auto is_refused = [&] {
    return restore(copy, to).error() == errc::corrupt && !std::filesystem::exists(to);
  };
  for (const char* name :
       {"/shards/5-2/log/data.mdb", "/shards/5-2/log/journal", "/shards/5-2/state/data.mdb", "/BACKUP"}) {
    CAPTURE(name);
    const std::string bytes = read_file(copy + name);
    std::string changed = bytes;
    changed[bytes.size() * 3 / 4] ^= 1;
    write_file(copy + name, changed);
    CHECK(is_refused());
    write_file(copy + name, bytes.substr(0, bytes.size() * 3 / 4));
    CHECK(is_refused());
    write_file(copy + name, bytes);
  }
  std::filesystem::rename(copy + "/shards/5-2", opened.directory.inside("away"));
  CHECK(is_refused());
  CHECK(inspect(copy).value().damages.at(0).file == "shards/5-2");
  std::filesystem::rename(opened.directory.inside("away"), copy + "/shards/5-2");
  CHECK(restore(copy, to));
}

TEST_CASE("a backup of a closed directory that lacks a replica names its shard and queues", "[backup]") {
  OpenedNode opened;
  REQUIRE(opened.node.create_queue("jobs", spread_over(2)));
  REQUIRE(opened.node.create_queue("mail", {.partitions = 2, .beside = "jobs"}));
  REQUIRE(opened.node.close());
  std::filesystem::remove_all(opened.directory.inside("data/shards/5-2"));
  const Error error = backup(opened.directory.inside("data"), opened.directory.inside("backup")).error();
  CHECK(error == errc::not_supported);
  CHECK_THAT(error.detail, ContainsSubstring("replica of shard 5 (queues jobs, mail);"));
  CHECK_FALSE(std::filesystem::exists(opened.directory.inside("backup")));
}

TEST_CASE("the backup of a single node has no warning, whatever the home of its queues", "[backup]") {
  LoggedNode opened;
  REQUIRE(opened.node.create_queue("cache", {.durability = Durability::interval, .home = 7}));
  REQUIRE(opened.node.backup(opened.directory.inside("backup")));
  CHECK(opened.log->count(LogLevel::warning, "the backup") == 0);
}

TEST_CASE("a backup of spread queues can be stopped, and four can run at once", "[backup]") {
  OpenedNode opened;
  REQUIRE(opened.node.create_queue("jobs", spread_over(1)));
  std::vector<errc> results;
  // Each backup starts the next one, and is stopped afterwards.
  const std::function<void(int)> nest = [&](int depth) {
    const std::string copy = opened.directory.inside("backup" + std::to_string(depth));
    std::stop_source stop;
    const auto go_deeper = [&](const Progress&) {
      if (depth < 5) nest(depth + 1);
      stop.request_stop();
    };
    results.push_back(
        opened.node.backup(copy, {.progress = go_deeper, .stop = stop.get_token()}).error().code);
    CHECK_FALSE(std::filesystem::exists(copy));
  };
  nest(1);
  CHECK(results == std::vector{errc::limit_exceeded, errc::cancelled, errc::cancelled, errc::cancelled,
                               errc::cancelled});
  CHECK(opened.node.backup(opened.directory.inside("last")));
}

}  // namespace peerq::test
