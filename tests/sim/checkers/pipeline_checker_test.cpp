// The checker of the partition soak accepts a good history and rejects each doctored copy of it.
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "harness/history/pipeline_checker.hpp"

namespace peerq::history {
namespace {

/// Producer 1 pipelines five sends: the third times out but is stored, the fourth times out and is not, and
/// the fifth fails. The lease of b lapses, and the delete of c is repeated after a lost answer.
constexpr std::string_view good_pipeline = R"(
1.1.0 10-50 send ok q=fifo m=a body=1:1
1.2.0 20-60 send ok q=fifo m=b body=1:2
1.3.0 30-2030 send info q=fifo body=1:3 code=outcome_unknown
1.4.0 40-2040 send info q=fifo body=1:4 code=outcome_unknown
1.5.0 45-2045 send fail q=fifo body=1:5 code=timeout
1.6.0 2100-2200 send ok q=fifo m=d body=1:6
2.1.0 10-1000 send ok q=fifo m=x body=2:1
3.1.0 3000-3100 receive ok q=fifo m=a n=1 v=1 body=1:1
3.1.1 3000-3100 receive ok q=fifo m=b n=1 v=1 body=1:2
3.1.2 3000-3100 receive ok q=fifo m=x n=1 v=1 body=2:1
3.2.0 3200-3300 erase ok q=fifo m=a n=1
3.3.0 3200-3300 erase ok q=fifo m=x n=1
4.1.0 5000-5100 receive ok q=fifo m=b n=2 v=1 body=1:2
4.1.1 5000-5100 receive ok q=fifo m=c n=1 v=1 body=1:3
4.2.0 5200-5300 erase ok q=fifo m=b n=2
4.3.0 5200-5300 erase ok q=fifo m=c n=1 gone
4.4.0 6000-6100 receive ok q=fifo m=d n=1 v=1 body=1:6
4.5.0 6200-6300 erase ok q=fifo m=d n=1
4.6.0 9000-9100 drained ok q=fifo
)";

using ProblemNames = std::vector<std::string>;

/// A line replaces the line of the good history that has the same name, or else is added.
PipelineChecker doctored(const std::vector<std::string>& lines) {
  std::string text(good_pipeline);
  for (const std::string& line : lines) text += line + "\n";
  return {read_history(text), {"fifo"}};
}

ProblemNames problems_with(const std::vector<std::string>& lines) {
  ProblemNames names;
  for (const auto& finding : doctored(lines).check_safety()) names.emplace_back(name_of(finding.problem));
  return names;
}

TEST_CASE("pipeline checker: accepts the undoctored history") {
  CHECK(problems_with({}).empty());
  CHECK(doctored({}).count_sends(Outcome::ok) == 4);
  CHECK(doctored({}).count_sends(Outcome::info) == 2);
}

TEST_CASE("pipeline checker: rejects a lost message") {
  CHECK(problems_with({"1.4.0 40-2040 send ok q=fifo m=e body=1:4"}) == ProblemNames{"lost"});
  // Delivered, but gone without a delete.
  CHECK(problems_with({"4.5.0 6200-6300 erase fail q=fifo m=d n=1 code=timeout"}) == ProblemNames{"lost"});
}

TEST_CASE("pipeline checker: rejects a send that was stored twice") {
  CHECK(problems_with({"5.1.0 7000-7100 receive ok q=fifo m=e n=1 v=1 body=1:6",
                       "5.2.0 7200-7300 erase ok q=fifo m=e n=1"}) == ProblemNames{"duplicated"});
  CHECK(problems_with({"4.1.2 5000-5100 receive ok q=fifo m=e n=1 v=1 body=1:3"}) ==
        ProblemNames{"duplicated"});
}

TEST_CASE("pipeline checker: rejects a failed send that was stored, and an invented or altered body") {
  CHECK(problems_with({"1.3.0 30-2030 send fail q=fifo body=1:3 code=timeout"}) ==
        ProblemNames{"unexpected"});
  CHECK(problems_with({"5.1.0 7000-7100 receive ok q=fifo m=e n=1 body=9:1"}) == ProblemNames{"unexpected"});
  CHECK(problems_with({"4.4.0 6000-6100 receive ok q=fifo m=d n=1 body=bad"}) == ProblemNames{"unexpected"});
}

TEST_CASE("pipeline checker: rejects a delivery after a delete") {
  CHECK(problems_with({"5.1.0 8000-8100 receive ok q=fifo m=d n=2 v=1 body=1:6"}) ==
        ProblemNames{"delivered_after_delete"});
  // The delete of c was answered with already_gone.
  CHECK(problems_with({"5.1.0 8000-8100 receive ok q=fifo m=c n=2 v=1 body=1:3"}) ==
        ProblemNames{"delivered_after_delete"});
}

TEST_CASE("pipeline checker: rejects a second lease during the first") {
  CHECK(problems_with({"3.1.1 3000-3100 receive ok q=fifo m=b n=1 v=10 body=1:2"}) ==
        ProblemNames{"leased_twice"});
}

TEST_CASE("pipeline checker: rejects sends that are delivered out of call order") {
  SECTION("inside one batch") {
    CHECK(problems_with({"3.1.0 3000-3100 receive ok q=fifo m=b n=1 v=1 body=1:2",
                         "3.1.1 3000-3100 receive ok q=fifo m=a n=1 v=1 body=1:1"}) ==
          ProblemNames{"reordered"});
  }
  SECTION("in separate receives") {
    CHECK(problems_with({"4.4.0 4000-4100 receive ok q=fifo m=d n=1 v=1 body=1:6"}) ==
          ProblemNames{"reordered"});
  }
  SECTION("a send that timed out is stored after a later one, and a long poll gets it") {
    CHECK(problems_with({"5.1.0 2500-7100 receive ok q=fifo m=e n=1 v=1 body=1:4",
                         "5.2.0 7200-7300 erase ok q=fifo m=e n=1"}) == ProblemNames{"reordered"});
  }
}

TEST_CASE("pipeline checker: rejects a history that proves nothing") {
  CHECK(problems_with({"4.6.0 9000-? drained info q=fifo"}) == ProblemNames{"incomplete"});
  CHECK(problems_with({"1.7.0 9500-? send info q=fifo body=1:7"}) == ProblemNames{"incomplete"});
  CHECK(problems_with({"not an operation"}) == ProblemNames{"incomplete"});
  CHECK(PipelineChecker({}, {"fifo"}).check_safety().size() == 1);
}

TEST_CASE("pipeline checker: rejects a long gap, but only while the producer could reach a majority") {
  const PipelineChecker checker = doctored({});
  // Neither sends that timed out nor those of another producer end a gap.
  CHECK(checker.longest_gap_us({1, 0, 2300}) == 2140);
  CHECK(checker.longest_gap_us({1, 0, 9000}) == 6800);
  CHECK(checker.longest_gap_us({1, 100, 400}) == 300);
  CHECK(checker.check_gaps({{1, 0, 2300}}, 2140).empty());
  const auto findings = checker.check_gaps({{1, 0, 2300}}, 2139);
  REQUIRE(findings.size() == 1);
  CHECK(findings[0].problem == PipelineChecker::Problem::stalled);
  CHECK(checker.check_gaps({{1, 0, 100}, {1, 2000, 2300}}, 200).empty());
}

}  // namespace
}  // namespace peerq::history
