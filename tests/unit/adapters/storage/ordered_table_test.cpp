// `OrderedTable::erase` must not trust the position at which a row was last found.

#include "adapters/storage/tables/ordered_table.hpp"

#include <catch2/catch_test_macros.hpp>
#include <set>
#include <vector>

namespace peerq::test {
namespace {

TEST_CASE("ordered table: a row that was found is erased wherever it is now") {
  storage::OrderedTable<int, int> table;
  std::set<int> expected;
  const auto add = [&](int key) {
    *table.find_or_insert(key).first = key;
    expected.insert(key);
  };
  const auto drop = [&](int key) {
    table.erase(key);
    expected.erase(key);
  };
  for (int key = 0; key < 256; key += 2) add(key);  // two full runs
  constexpr int found = 220;
  REQUIRE_FALSE(table.find_or_insert(found).second);

  SECTION("it has not moved") {}
  SECTION("its neighbours were erased") {
    drop(found - 2);
    drop(found + 2);
  }
  SECTION("its run was split") { add(found - 1); }
  SECTION("an earlier run was split") { add(1); }
  SECTION("an earlier run was removed") {
    for (int key = 0; key < 128; key += 2) drop(key);
  }
  drop(found);

  std::vector<int> values;
  for (auto row = table.begin(); row; row.advance()) values.push_back(row.value());
  CHECK(values == std::vector<int>(expected.begin(), expected.end()));
  CHECK(table.size() == expected.size());
  CHECK(table.find(found) == nullptr);
}

}  // namespace
}  // namespace peerq::test
