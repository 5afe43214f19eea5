// A cluster can go back to 0.6.0 until it uses a feature that the upgrade page lists. So whatever this
// release adds to a command or a row needs an entry version that 0.6.0 does not read.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "adapters/storage/store_format.hpp"
#include "adapters/storage/tables/row_list.hpp"
#include "harness/storage/whole_file.hpp"
#include "support/paths.hpp"
#include "unit/adapters/wire/command_variants.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {
namespace {

constexpr std::uint16_t newest_released_version = 11;

TEST_CASE("rollback: no command or field that 0.6.0 lacks is written under one of its entry versions") {
  std::set<std::string> entries;
  for (const CommandVariant& variant : command_variants()) {
    const engine::Command command{{}, variant.body};
    if (engine::feature_of(command.body).version <= newest_released_version)
      entries.emplace(as_text(codec().encode_entry({}, {&command, 1}).bytes()));
  }
  // Both are facts about 0.6.0. If this fails, give the new command or field a `Feature`.
  CHECK(engine::entry_version_floor == 11);
  CHECK(entries.size() == 454);
}

/// Counts the fields of a row, also the last ones that are written only when they are used.
struct FieldCounter {
  static constexpr bool reading = false;

  void field(const auto&) { ++count; }
  void text(std::string_view) { ++count; }
  void rest(std::string_view) { ++count; }
  static bool more(bool) { return true; }

  std::size_t count = 0;
};

TEST_CASE("rollback: the rows have only the fields that 0.6.0 reads") {
  FieldCounter fields;
  const auto count = [&fields]<class Row>() {
    const Row row{};
    Row::layout(fields, row);
    return true;
  };
  count.operator()<engine::MessageRow>();
  storage::OrderedRows::for_each(count);
  // Only entries of a newer version may set a new field or fill a new table. Count those here, with that
  // version, once a test shows it.
  constexpr std::size_t of_version_12 = 5;  // why a group was parked, and three for turns
  CHECK(fields.count == 440 + of_version_12);
}

TEST_CASE("rollback: the upgrade page lists what raises each new directory format") {
  for (const auto& [version, format] : {std::pair(9, 5U), {10, 6U}, {11, 7U}, {12, 8U}})
    CHECK(storage::format_for_entry_version(static_cast<std::uint16_t>(version)) == format);
  const std::string page = read_file(source_dir() + "docs/manual/node/upgrading.md");
  for (std::uint16_t version = newest_released_version + 1; version <= engine::entry_version; ++version) {
    const std::string row = "\n| " + std::to_string(storage::format_for_entry_version(version)) + " | ";
    CHECK_THAT(page, Catch::Matchers::ContainsSubstring(row));
  }
}

}  // namespace
}  // namespace peerq::test
