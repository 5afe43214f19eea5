// A peer with corrupt files recovers its data from the other peers, and quarantines those files.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "adapters/storage/inspect/table_reader.hpp"
#include "api/node_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "integration/support/clustered.hpp"
#include "peerq/backup.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// All are as they are wanted, and hold the same.
bool are_alike(Clustered& cluster) {
  std::set<std::tuple<std::uint64_t, std::string>> states;
  for (std::size_t i = 0; i < 3; ++i) {
    const auto status = cluster.node(i).cluster_status();
    if (!status) return false;
    const auto is_well = [](const PeerStatus& peer) { return peer.stage == PeerStage::member; };
    if (!std::all_of(status->peers.begin(), status->peers.end(), is_well)) return false;
    states.emplace(status->applied, status->digest);
  }
  return states.size() == 1;
}

/// Changes a byte of a row in a data file that nobody has open: of the last but one, if there are several.
void damage_row(const std::string& path, const std::string& table) {
  std::vector<std::pair<std::uint64_t, std::string>> rows;
  const auto file = storage::PageFile::open(path).value();
  const storage::PageMeta meta = file.newest_meta().value();
  const auto ignore = [](std::uint64_t, storage::PageFault) {};
  storage::TableReader reader(file, meta, storage::read_tables(file, meta, ignore).trees.at(table), ignore);
  while (const auto row = reader.next()) rows.emplace_back(row->page, std::string(as_text(row->value)));
  REQUIRE_FALSE(rows.empty());
  const auto& [page, value] = rows[rows.size() < 2 ? 0 : rows.size() - 2];

  std::string bytes(meta.page_size, '\0');
  std::fstream data(path, std::ios::binary | std::ios::in | std::ios::out);
  data.seekg(static_cast<std::streamoff>(page * meta.page_size));
  REQUIRE(data.read(bytes.data(), static_cast<std::streamsize>(bytes.size())));
  const std::size_t at = bytes.find(value);
  REQUIRE(at != std::string::npos);
  data.seekp(static_cast<std::streamoff>(page * meta.page_size + at + value.size() / 2));
  data.put(static_cast<char>(value[value.size() / 2] ^ 0x10));
}

}  // namespace

TEST_CASE("a peer with a damaged shard is rebuilt from the others, and keeps what was damaged (S55)",
          "[cluster][every_way]") {
  OpenedCluster cluster;
  const Queue queue = cluster.node(0).create_queue("orders").value();
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::to_string(i)));
  const std::size_t first = cluster.leader();
  detail::Access::state(cluster.node(first))
      ->core()
      .report_damage(data_shard, Error(errc::corrupt, "by a test"));
  const std::size_t second = cluster.leader();
  CHECK(second != first);

  const std::string kept = cluster.directory_of(first) + "/damaged-1";
  REQUIRE(eventually([&] { return std::filesystem::exists(kept + "/BACKUP"); }));
  CHECK(inspect(kept));
  const auto is_rebuilt = [&] { return are_alike(cluster); };
  REQUIRE((eventually(is_rebuilt) || eventually(is_rebuilt)));

  cluster.abandon(3 - first - second);
  REQUIRE(cluster.node(second).open_queue("orders").value().send("after"));  // two of three have it
  REQUIRE(cluster.node(second).transfer_leadership(cluster.id_at(first, first)));
  CHECK(cluster.leader() == first);
  CHECK(cluster.node(first).open_queue("orders").value().statistics().value().ready == 21);
}

TEST_CASE("a peer whose log or tables were damaged while it was closed is rebuilt when it opens (S55)",
          "[cluster]") {
  const auto [file, table] = GENERATE(std::pair("log", "1.records"), std::pair("state", "1.shard"));
  OpenedCluster cluster;
  const Queue queue = cluster.node(cluster.leader()).create_queue("orders").value();
  for (int i = 0; i < 20; ++i) REQUIRE(queue.send(std::to_string(i)));
  const std::size_t damaged = cluster.follower();
  cluster.close(damaged);
  damage_row(cluster.directory_of(damaged) + "/" + file + "/data.mdb", table);
  REQUIRE(cluster.open(damaged));
  REQUIRE(cluster.node(damaged).open_queue("orders").value().send("by way of it"));

  const auto is_rebuilt = [&] { return are_alike(cluster); };
  REQUIRE((eventually(is_rebuilt) || eventually(is_rebuilt)));
  const auto kept = inspect(cluster.directory_of(damaged) + "/damaged-1", {.check = true});
  REQUIRE(kept);
  CHECK(kept->damage_count > 0);
  REQUIRE(cluster.node(cluster.leader()).transfer_leadership(cluster.id_at(damaged, damaged)));
  CHECK(cluster.leader() == damaged);
  CHECK(cluster.node(damaged).open_queue("orders").value().statistics().value().ready == 21);
}

TEST_CASE("a peer whose terms cannot be read does not open, and says how it is replaced") {
  OpenedCluster cluster;
  const std::size_t damaged = cluster.follower();
  cluster.close(damaged);
  damage_row(cluster.directory_of(damaged) + "/log/data.mdb", "hard_states");
  const auto opened = cluster.open(damaged);
  REQUIRE(opened.error() == errc::corrupt);
  const std::string& address = cluster.address(damaged);
  CHECK(opened.error().detail.contains("peerq cluster replace " + address + " " + address));
}

TEST_CASE("damaged files are copied three times at most, and what was cut short does not count") {
  const TemporaryDirectory directory;
  StoreDriver driver(directory.path());
  REQUIRE(driver.open());
  const std::string first = directory.inside("damaged-1");
  REQUIRE(std::filesystem::create_directories(first + "/state"));
  std::ofstream(first + "/COPYING") << "";
  const auto go_on = [](auto, auto) { return Result<void>(); };
  CHECK(driver.store().set_aside([](auto, auto) { return Result<void>(errc::closed); }).error() ==
        errc::closed);
  CHECK_FALSE(std::filesystem::exists(first));
  CHECK(driver.store().set_aside(go_on).value() == first);
  CHECK(driver.store().set_aside(go_on).value() == directory.inside("damaged-2"));
  CHECK(driver.store().set_aside(go_on).value() == directory.inside("damaged-3"));
  CHECK(driver.store().set_aside(go_on).error() == errc::limit_exceeded);
  std::filesystem::remove_all(first);
  CHECK(driver.store().set_aside(go_on).value() == first);
}

}  // namespace peerq::test
