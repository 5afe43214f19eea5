// `inspect` of a data directory that has replicas of spread shards.

#include <catch2/matchers/catch_matchers_string.hpp>
#include <filesystem>

#include "integration/spread/spread.hpp"
#include "peerq/backup.hpp"
#include "peerq/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

/// A closed directory in which the queue `jobs` has 20 messages on the replicas 4-1 and 5-2.
std::string directory_with_replicas(const TemporaryDirectory& parent) {
  std::string data = parent.inside("data");
  Node node = Node::open({.data_dir = data}).value();
  REQUIRE(parts_among(send_all(node.create_queue("jobs", spread_over(2)).value(), one_per_group(20))) == 2);
  REQUIRE(node.create_queue("plain").value().send("one"));
  REQUIRE(node.close());
  return data;
}

}  // namespace

TEST_CASE("inspect shows each replica, and adds up the parts of a spread queue") {
  const TemporaryDirectory parent;
  const std::string data = directory_with_replicas(parent);
  std::vector<Progress> steps;
  const Inspection found =
      inspect(data, {.check = true, .progress = [&](const Progress& now) { steps.push_back(now); }}).value();
  CHECK(found.damage_count == 0);
  std::vector<std::string> names(found.shards.size());
  std::ranges::transform(found.shards, names.begin(), &ShardInspection::name);
  CHECK(names == std::vector<std::string>{"catalog", "data", "interval", "data-4", "data-5"});
  const QueueInspection& jobs = found.queues.at(0);
  CHECK(jobs.statistics.value().ready == 20);
  CHECK(jobs.parts == 2);
  CHECK(jobs.parts_counted == 2);
  CHECK(found.queues.at(1).statistics.value().ready == 1);
  CHECK(found.queues.at(1).parts_counted == 1);
  CHECK(found.state_bytes > std::filesystem::file_size(data + "/state/data.mdb"));
  REQUIRE_FALSE(steps.empty());
  CHECK(std::ranges::is_sorted(steps, {}, &Progress::done_bytes));
  CHECK(steps.front().all_bytes == steps.back().all_bytes);
}

TEST_CASE("inspect reports a replica that is corrupt, incomplete, foreign or missing") {
  namespace fs = std::filesystem;
  const TemporaryDirectory parent;
  const std::string data = directory_with_replicas(parent);
  const std::string replica = data + "/shards/5-2";
  std::string file = "shards/5-2";
  std::string what;
  SECTION("corrupt") {
    fs::resize_file(replica + "/state/data.mdb", 100);
    file += "/state/data.mdb";
  }
  SECTION("incomplete") {
    fs::remove(replica + "/FORMAT");
    what = "incomplete";
  }
  SECTION("foreign") {
    fs::remove_all(replica);
    fs::copy(data + "/shards/4-1", replica, fs::copy_options::recursive);
    what = "another replica";
  }
  SECTION("missing") {
    fs::remove_all(replica);
    what = "missing";
  }
  const Inspection found = inspect(data, {.check = true}).value();
  REQUIRE(found.damage_count == 1);
  CHECK(found.damages.at(0).file == file);
  CHECK_THAT(found.damages.at(0).what, Catch::Matchers::ContainsSubstring(what));
  CHECK(found.shards.at(3).name == "data-4");
  CHECK(inspect(data, {.max_damages = 0}).value().damage_count == 1);
}

TEST_CASE("inspect ignores a replica whose creation or deletion was interrupted") {
  const TemporaryDirectory parent;
  const std::string data = directory_with_replicas(parent);
  std::filesystem::create_directories(data + "/shards/6-3/log");
  std::filesystem::create_directories(data + "/shards/7-4.removed");
  const Inspection found = inspect(data, {.check = true}).value();
  CHECK(found.damage_count == 0);
  CHECK(found.shards.size() == 5);
}

}  // namespace peerq::test
