// The checkers for sends with deduplication ids (I7) and for failed sends (I15).
#include <catch2/catch_test_macros.hpp>

#include "harness/history/sends.hpp"

namespace peerq::history {
namespace {

constexpr DeduplicationWindow window{.length_us = 1'000, .error_us = 100};

std::size_t violations(const std::vector<KeyedSend>& sends, const std::map<std::string, std::size_t>& made) {
  return check_deduplication(sends, made, window).violations.size();
}

TEST_CASE("I7 one message per deduplication id and window is accepted") {
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 500, 510, "1"}, {"b", 20, 30, "2"}}, {{"1", 0}, {"2", 2}}) == 0);
  // The second send starts a new window.
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'200, 1'210, "2"}}, {{"1", 0}, {"2", 1}}) == 0);
  // The second send is within the clock error of the window's end, so either result is valid.
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 950, 960, "2"}}, {{"1", 0}, {"2", 1}}) == 0);
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'050, 1'060, "1"}}, {{"1", 0}}) == 0);
}

TEST_CASE("I7 a duplicate in a window, an overlong window and a message of another id are detected") {
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 500, 510, "2"}}, {{"1", 0}, {"2", 1}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}}, {{"1", 0}, {"2", 0}}) == 1);  // one send created two messages
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'200, 1'210, "1"}}, {{"1", 0}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}, {"b", 20, 30, "1"}}, {{"1", 0}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}}, {}) == 1);
}

TEST_CASE("I7 a message created by a send with an unknown outcome is undecided") {
  const auto findings = check_deduplication({{"a", 0, 10, "1"}, {"a", 500}}, {{"1", 0}, {"2", 1}}, window);
  CHECK(findings.violations.empty());
  CHECK(findings.undecided == 1);
}

TEST_CASE("I15 a failed send is a violation if its body is stored or delivered") {
  const History history = read_history(
      "1 0-10 send fail body=1:1 code=no_quorum\n1 20-30 send ok m=a body=1:2\n"
      "2 40-50 receive ok m=a n=1 c=1 body=1:2\n");
  CHECK(check_failed_sends(history, {{1, 2}}).violations.empty());
  CHECK(check_failed_sends(history, {{1, 1}, {1, 2}}).violations.size() == 1);
  const History delivered =
      read_history("1 0-10 send fail body=1:1 code=no_quorum\n2 40-50 receive ok m=a n=1 c=1 body=1:1\n");
  CHECK(check_failed_sends(delivered, {}).violations.size() == 1);
}

}  // namespace
}  // namespace peerq::history
