#pragma once
// The Raft messages between the replicas of one shard (Ongaro's dissertation, figure 3.1 and section 9.6).
// Replicators create and handle them; transports carry them.
#include "peerq/base/header_begin.ipp"

#include <variant>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/port/log.hpp"

namespace peerq::port {

/// Sent by the leader: the records that follow `previous`. Without records, it is a heartbeat.
struct AppendEntries {
  LogIndex previous;
  Term previous_term;
  /// The leader's commit index.
  LogIndex committed;
  std::vector<LogRecord> records;
};

/// The answer to `AppendEntries`: the log matches the leader's up to `last`, and is durable that far.
struct AppendResult {
  LogIndex last;
  /// If not 0, the `previous` that did not match. `last` is then the index to try next.
  LogIndex rejected;
};

/// Sent by a candidate, with the index and term of its last entry.
struct RequestVote {
  LogIndex last;
  Term last_term;
  /// This is a pre-vote, which does not start a new term.
  bool is_trial = false;
  /// The leader is transferring leadership, so a peer may vote even if it still has a leader.
  bool disrupts_leader = false;
};

struct VoteResult {
  bool granted = false;
  bool is_trial = false;
};

/// For a leadership transfer: the receiver campaigns at once if its log ends at this entry.
struct TimeoutNow {
  LogIndex last;
  Term last_term;
};

struct PeerMessage {
  /// The receiver of an outgoing message. In an incoming one, the sender as the transport authenticated it.
  PeerId peer;
  /// The sender's term. In a pre-vote, the term that the candidate would start.
  Term term;
  std::variant<AppendEntries, AppendResult, RequestVote, VoteResult, TimeoutNow> body;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
