// Values as people type them.
#include "peerq/base/input.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace peerq;
namespace input = peerq::detail::input;
using namespace std::chrono_literals;

namespace {

using Spellings = std::initializer_list<std::string_view>;

/// The value or the error as text, so that one comparison serves all readers.
template <class T>
std::string reading_of(const Result<T>& result) {
  if (!result) return result.error().detail;
  if constexpr (std::is_same_v<T, Milliseconds>)
    return std::to_string(result->count());
  else
    return std::to_string(*result);
}

void check_readings(const auto& read, Spellings texts, const std::string& expected) {
  for (const std::string_view text : texts) {
    const std::string reading = reading_of(read(text));
    INFO(text << " gives " << reading);
    CHECK((reading.starts_with('\'') ? reading.find("' " + expected) != reading.npos : reading == expected));
  }
}

}  // namespace

TEST_CASE("a number is decimal, has no separators, and never wraps around") {
  const auto read = [](std::string_view text) { return input::read_number(text); };
  check_readings(read, {"10000", "010000", " 10000 ", "10k", "10 K", "10000.0"}, "10000");
  check_readings(read, {"1.234k"}, "1234");
  check_readings(read, {"18446744073709551615"}, "18446744073709551615");
  check_readings(read, {"18446744073709551616", "18446744073709552k"}, "is too large");
  check_readings(read, {"-1"}, "must not be negative");
  check_readings(read, {"",       "1.5",    "1,5",        "1.000", "1.0005k", "5m",       "2M",
                        "1 2",    "ten",    "1e4",        "0x10",  "+1",      "10,000",   "10'000",
                        "10_000", "10 000", "2 thousand", "1..0",  "1.0.0",   "1\xC2\xA0"},
                 "is not a whole number");
  CHECK(input::read_number("10", 0, 9).error().detail == "'10' must be between 0 and 9");
  check_readings(input::read_decimal, {"0.25", ".25", "25%"}, "0.250000");
  check_readings(input::read_decimal, {"nan", "inf", ".", "0,25", "2.5e-1"}, "is not a number");
}

TEST_CASE("a duration may be compound or fractional, and must be exact") {
  const auto read = [](std::string_view text) { return input::read_duration(text); };
  check_readings(read, {"90m", "1h30m", "1H 30M", "1.5h", "1.5 hours", "1 hour 30 minutes", "05400s\r\n"},
                 "5400000");
  check_readings(read, {"010d", "1w3d"}, "864000000");
  check_readings(read, {"0", "0s"}, "0");
  check_readings(read, {"30"}, "needs a unit, as in 30ms, 30s");
  check_readings(read, {"6M", "6 M"}, "is ambiguous; write 6m for minutes or 180d for months");
  check_readings(read, {"0.5ms", "0.0001s"}, "is not a whole number of milliseconds");
  check_readings(read, {"1m30d", "5s5s"}, "must name each unit once");
  check_readings(read, {"36501d"}, "is too long");
  check_readings(read,
                 {"", "h", "1h30", "1 month", "1:30", "5us", "1,500s", "1h, 30m", "1h and 30m", "1 500ms"},
                 "is not a duration such as");
  CHECK(input::read_duration("0.5", 1s).value() == 500ms);
}

TEST_CASE("a size counts in powers of 1,024 and is never rounded to nothing") {
  check_readings(input::read_size, {"1.5GB", "1.5 gib", "1536M", "1610612736", "1610612736 B"}, "1610612736");
  check_readings(input::read_size, {"1.1KB"}, "1126");
  check_readings(input::read_size, {"16777216TB"}, "is too large");
  check_readings(input::read_size,
                 {"", "MB", "1 bit", "0.5", "0.0001KB", "1.000", "1,024KB", "0x10", "2 megabytes"},
                 "is not a size such as");
}

TEST_CASE("a rate is per second unless it names a period") {
  check_readings(input::read_rate, {"0.5", "0.5/s", "30/m", "30/Minute", "5 / 10s", "1.8k/h"}, "0.500000");
  check_readings(input::read_rate, {"0", "None", "unlimited"}, "0.000000");
  check_readings(input::read_rate, {"", "5s", "5/", "5/0s", "1/2", "fast", "30 per minute", "0,5", "0x10"},
                 "is not a rate such as");
}

TEST_CASE("a word may have any letter case and any separator") {
  const auto read = [](std::string_view text) { return input::read_word(text, {"fifo", "drop_oldest"}); };
  check_readings(read, {"FIFO", " fifo"}, "0");
  check_readings(read, {"drop-oldest", "Drop Oldest"}, "1");
  check_readings(read, {"", "fif"}, "is not one of fifo, drop_oldest");
}

TEST_CASE("an address without a scheme uses TLS if TLS is configured") {
  CHECK(input::standard_address("localhost:7400", false) == "tcp://localhost:7400");
  CHECK(input::standard_address("[::1]:7400", true) == "tls://[::1]:7400");
  CHECK(input::standard_address(" TCP://Node1:7400/\r\n", true) == "tcp://Node1:7400");
  CHECK(input::standard_address("/run/peerq", true) == "shm:///run/peerq");
  for (const std::string_view same : {"", "localhost", "tls://Node1:7400", "inproc://A/", "Own://x:1/"})
    CHECK(input::standard_address(same, false) == same);
}
