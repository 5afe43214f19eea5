// Which zones there are, and how their clocks are set.

#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <thread>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/calendar/zones.hpp"
#include "unit/adapters/calendar/times.hpp"

using namespace peerq;

namespace {

bool is_zone_file(const std::filesystem::path& path) {
  std::string start(4, ' ');
  std::ifstream(path).read(start.data(), 4);
  return start == "TZif";
}

/// The offset from UTC in the zone that TZ names.
std::chrono::seconds offset_at(calendar::SysTime time) {
  const std::time_t seconds = calendar::to_wall(time).ms / 1'000;
  std::tm fields{};
  localtime_r(&seconds, &fields);
  return std::chrono::seconds(fields.tm_gmtoff);
}

}  // namespace

TEST_CASE("a zone has exactly its name in the IANA database") {
  for (const std::string_view good : {"Etc/UTC", "Etc/GMT+5", "Europe/Berlin", "America/Argentina/Ushuaia"}) {
    INFO(good);
    const auto zone = calendar::find_zone("zone", good);
    REQUIRE(zone);
    CHECK((*zone)->name() == good);
  }
  for (const std::string_view older : {"UTC", "GMT0", "US/Eastern", "Asia/Calcutta"})
    CHECK(calendar::find_zone("zone", older));
  const std::string long_name(100, 'x');
  for (const std::string& bad : std::vector<std::string>{
           "", "utc", "europe/berlin", " UTC", "UTC ", "Europe", "Europe/", "../zoneinfo/UTC",
           "/usr/share/zoneinfo/UTC", "localtime", "zone.tab", "tzdata.zi", "leapseconds", "posix/UTC",
           "right/UTC", "CEST", "Factory", "+02:00", long_name}) {
    INFO(bad);
    const auto zone = calendar::find_zone("zone", bad);
    REQUIRE(!zone);
    CHECK(zone.error() == errc::invalid_argument);
    CHECK(zone.error().detail.starts_with("zone: zone '"));
  }
}

TEST_CASE("a zone's name is corrected for letter case and spaces, and nothing else") {
  for (const std::string_view typed : {"UTC", "utc", " Utc ", "Z"})
    CHECK(calendar::standard_zone(typed) == "UTC");
  CHECK(calendar::standard_zone("america/new york") == "America/New_York");
  for (const std::string_view unknown : {"", "Berlin", "UTC+2"})
    CHECK(calendar::standard_zone(unknown) == unknown);
}

TEST_CASE("each zone file of the system names a zone, whose clocks agree with the C library until 2050") {
  const std::filesystem::path folder = "/usr/share/zoneinfo";
  const calendar::SysTime first = calendar::to_sys(tests::utc("2025-01-01 00:00"));
  const calendar::SysTime last = calendar::to_sys(tests::utc("2050-01-01 00:00"));
  int count = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(folder)) {
    const std::string name = entry.path().lexically_relative(folder);
    if (!entry.is_regular_file() || name[0] > 'Z' || name == "Factory" || !is_zone_file(entry)) continue;
    INFO(name);
    const auto zone = calendar::find_zone("zone", name);
    REQUIRE(zone);
    REQUIRE(setenv("TZ", name.c_str(), 1) == 0);
    tzset();
    for (calendar::SysTime time = first; time < last;) {
      const std::chrono::sys_info info = calendar::info_at(**zone, time);
      REQUIRE(offset_at(time) == info.offset);
      time = std::min<calendar::SysTime>(info.end, time + std::chrono::days(100));
      REQUIRE(offset_at(time - std::chrono::seconds(1)) == info.offset);
    }
    ++count;
  }
  unsetenv("TZ");
  tzset();
  CHECK(count > 400);
}

TEST_CASE("clocks keep changing after 2037") {
  const auto calendar = calendar::make_calendar();
  const auto run_after = [&](const std::string& time) {
    return tests::shown(calendar->runs("0 9 * * *", "Europe/Berlin", {}, tests::utc(time), 1).value().at(0));
  };
  CHECK(run_after("2038-07-01 00:00") == "2038-07-01 07:00");
  CHECK(run_after("2038-12-01 00:00") == "2038-12-01 08:00");
  CHECK(run_after("9999-07-01 00:00") == "9999-07-01 07:00");
}

TEST_CASE("a calendar may be used by several threads from the first call on") {
  const auto calendar = calendar::make_calendar();
  std::vector<std::vector<WallTime>> found(4);
  const WallTime after = tests::utc("2025-06-01 00:00");
  {
    std::vector<std::jthread> threads;
    for (auto& runs : found) {
      threads.emplace_back(
          [&] { runs = calendar->runs("0 9 * * *", "Africa/Cairo", {}, after, 10).value(); });
    }
  }
  for (const auto& runs : found) CHECK(tests::shown(runs) == tests::shown(found.front()));
  CHECK(found.front().size() == 10);
}
