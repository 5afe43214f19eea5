#pragma once
// The invariants of a queue, checked over a recorded history. Each checker reports the cases it examined,
// those it could not decide, and violations. See sends.hpp for deduplication and failed sends (I7, I15), and
// harness/sim and harness/raft for replication (I12, I13).
//
// A run also fails if too few operations succeeded, or if more than 5 % of the cases are undecided. The kill
// soak allows a few undecided cases per kill if that is more, and the simulator applies the limit only to
// runs of 100 seeds or more. The checkers are tested on fixed good and bad histories (tests/sim/checkers).

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "harness/history/history.hpp"

namespace peerq::history {

enum class Invariant : std::uint8_t { i1 = 1, i2, i3, i4, i5, i6, i7, i8, i9, i10, i11, i15 = 15 };

/// "I1" to "I15".
std::string name_of(Invariant invariant);

struct Violation {
  Invariant invariant;
  std::string what;
  /// An acknowledged message is gone.
  bool loss = false;
};

struct Findings {
  std::uint64_t checked = 0;
  std::uint64_t undecided = 0;
  std::vector<Violation> violations;

  void add(Findings other);
};

/// What the checkers have to know about the queues.
struct Rules {
  /// Queues whose messages may expire.
  std::set<std::string> may_expire;
  /// Source queue to dead-letter queue.
  std::map<std::string, std::string> dead_letter;
  /// How much two clocks may drift apart, in thousandths of a lease.
  std::int64_t clock_error_thousandths = 20;
  /// Fewer `ok` operations than this make a run worthless.
  std::uint64_t ok_operations_min = 1;
};

/// I1: at the end every acknowledged send is live, deleted, expired or purged, exactly once.
Findings check_no_loss(const History& history, const Rules& rules);
/// I2: no message from nowhere, no altered body.
Findings check_bodies(const History& history, const Rules& rules);
/// I3: a lease is exclusive.
Findings check_exclusive_leases(const History& history, const Rules& rules);
/// I4: nothing is delivered after its acknowledged delete.
Findings check_deleted_stays_deleted(const History& history, const Rules& rules);
/// I5: a stale receipt deletes nothing.
Findings check_stale_receipts(const History& history, const Rules& rules);
/// I6: each group is delivered in send order. Requires a FIFO queue in which each producer has its own group
/// and numbers its messages in send order, and consumers receive one message at a time.
Findings check_groups(const History& history, std::string_view queue);
/// I6 for such a queue, if only deletes remove messages: none is delivered while its predecessor exists.
Findings check_one_of_group(const History& history, std::string_view queue);
/// I8: in every state dump each message is in one place.
Findings check_one_place(const History& history, const Rules& rules);
/// I9: attempts rise by one per grant; so do receive counts, except after a release.
Findings check_counts(const History& history, const Rules& rules);

/// The result of a whole run.
struct Verdict {
  Findings findings;
  std::uint64_t ok_operations = 0;
  std::uint64_t duplicates = 0;
  /// Empty = the run passed; else the reason: a violation, too much undecided, or too little done.
  std::string failure;
};

/// Runs I1-I5, I8, I9 and I10 (by search).
Verdict judge(const History& history, const Rules& rules);

// Helpers of the checkers.

/// Operations grouped by message, each list sorted by start time.
std::map<std::string, std::vector<const Operation*>> by_message(const History& history);
/// Whether `first` ended before `second` began.
bool certainly_before(const Operation& first, const Operation& second) noexcept;
bool is_grant(const Operation& operation) noexcept;
/// Deliveries beyond a message's first.
std::uint64_t count_duplicates(const History& history);

}  // namespace peerq::history
