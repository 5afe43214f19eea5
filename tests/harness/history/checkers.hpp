#pragma once
// The invariants of a queue, checked over a recorded history. Each checker counts what it looked at, what it
// could not decide, and what is wrong. Not here: deduplication and failed sends (I7, I15; sends.hpp), and
// what peers owe each other (I12, I13; support/sim and support/raft).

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
/// I6 of a FIFO queue in which each producer has a group, numbers its messages in the order of its sends, and
/// nobody receives two at once: then whatever is given out of a group later was sent later.
Findings check_groups(const History& history, std::string_view queue);
/// I6 of such a queue, whose messages go by deletes alone: none is given out while the one before it is
/// there.
Findings check_one_of_group(const History& history, std::string_view queue);
/// I8: in every state dump each message is in one place.
Findings check_one_place(const History& history, const Rules& rules);
/// I9: attempts rise by one per grant, receive counts too, but for releases.
Findings check_counts(const History& history, const Rules& rules);

/// What a whole run came to.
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

/// Operations by the message they name, each list by start.
std::map<std::string, std::vector<const Operation*>> by_message(const History& history);
/// Ended before the other began: whatever the truth, it came first.
bool certainly_before(const Operation& first, const Operation& second) noexcept;
bool is_grant(const Operation& operation) noexcept;
/// Deliveries beyond a message's first.
std::uint64_t count_duplicates(const History& history);

}  // namespace peerq::history
