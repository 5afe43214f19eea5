// I7 and I15: sends under deduplication ids, and sends that failed.
#include <catch2/catch_test_macros.hpp>

#include "harness/history/sends.hpp"

namespace peerq::history {
namespace {

constexpr DeduplicationWindow window{.length_us = 1'000, .error_us = 100};

std::size_t violations(const std::vector<KeyedSend>& sends, const std::map<std::string, std::size_t>& made) {
  return check_deduplication(sends, made, window).violations.size();
}

TEST_CASE("I7 one message for each id and window is good, whoever sends again") {
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 500, 510, "1"}, {"b", 20, 30, "2"}}, {{"1", 0}, {"2", 2}}) == 0);
  // The second began a new window.
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'200, 1'210, "2"}}, {{"1", 0}, {"2", 1}}) == 0);
  // Nobody can say in which window it was.
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 950, 960, "2"}}, {{"1", 0}, {"2", 1}}) == 0);
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'050, 1'060, "1"}}, {{"1", 0}}) == 0);
}

TEST_CASE("I7 two messages in a window, a window that does not end, and a message of another id are found") {
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 500, 510, "2"}}, {{"1", 0}, {"2", 1}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}}, {{"1", 0}, {"2", 0}}) == 1);  // one send made two
  CHECK(violations({{"a", 0, 10, "1"}, {"a", 1'200, 1'210, "1"}}, {{"1", 0}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}, {"b", 20, 30, "1"}}, {{"1", 0}}) == 1);
  CHECK(violations({{"a", 0, 10, "1"}}, {}) == 1);
}

TEST_CASE("I7 what a send of unknown outcome made is not decided on") {
  const auto findings = check_deduplication({{"a", 0, 10, "1"}, {"a", 500}}, {{"1", 0}, {"2", 1}}, window);
  CHECK(findings.violations.empty());
  CHECK(findings.undecided == 1);
}

TEST_CASE("I15 a send that failed is found where its body appears") {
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
