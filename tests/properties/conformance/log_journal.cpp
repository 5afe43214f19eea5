// The log's conformance suite over the journal.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "harness/storage/journal_rig.hpp"
#include "properties/conformance/log_conformance.hpp"
#include "properties/conformance/seed.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::conformance {
namespace {

struct JournalSetup {
  std::uint64_t size_limit = 0;
  /// Whether a restart closes the journal, or leaves it to recovery.
  bool closes = false;
  /// Whether each call waits for the background thread, which makes the use of space repeatable.
  bool waits = false;
};

class JournalSubject final : public LogSubject {
 public:
  explicit JournalSubject(JournalSetup setup) : setup_(setup), rig_(scratch_.path(), setup.size_limit) {
    rig_.open().value();
  }
  port::Log& log() override {
    if (setup_.waits) rig_.log().wait_for_moves();
    return rig_.log();
  }
  void reopen() override {
    if (setup_.closes) rig_.log().close().value();
    rig_.open().value();
  }

 private:
  JournalSetup setup_;
  test::TemporaryDirectory scratch_;
  test::JournalRig rig_;
};

/// Repeats the test case with a journal that most commits bypass, one that is recycled often, and a large
/// one.
LogFactory journals(bool waits = false) {
  const std::uint64_t size_limit = GENERATE(16U << 10, 256U << 10, 16U << 20);
  const bool closes = GENERATE(false, true);
  UNSCOPED_INFO("size limit " << size_limit << ", closes " << closes);
  return [=] { return std::make_unique<JournalSubject>(JournalSetup{size_limit, closes, waits}); };
}

TEST_CASE("the journal: an empty one says so") { check_empty_log(journals()); }
TEST_CASE("the journal: appended records are read back after a restart") {
  check_append_and_read(journals());
}
TEST_CASE("the journal: records of every size are kept") { check_records_of_all_sizes(journals()); }
TEST_CASE("the journal: a cut removes the tail before the append") { check_cut(journals()); }
TEST_CASE("the journal: term and vote survive a restart") { check_hard_state(journals()); }
TEST_CASE("the journal: a snapshot hides what is below it at once") { check_trim(journals()); }
TEST_CASE("the journal: the space of a long trim is used again") { check_long_trim(journals(true)); }
TEST_CASE("the journal: a snapshot beyond the log empties it") { check_snapshot_beyond_the_log(journals()); }
TEST_CASE("the journal: another state takes the place of everything in one commit") {
  check_state_replaces_the_log(journals(true));
}
TEST_CASE("the journal: shards do not see each other") { check_shards_are_apart(journals()); }
TEST_CASE("the journal: a visitor can stop a read") { check_visitor_can_stop(journals()); }
TEST_CASE("the journal: bodies are aligned for Cap'n Proto") { check_bodies_are_aligned(journals()); }
TEST_CASE("the journal: random writes and restarts agree with the model") {
  const std::uint64_t start = seed();
  CAPTURE(start);
  check_random_writes(journals(), start, 400);
}

}  // namespace
}  // namespace peerq::conformance
