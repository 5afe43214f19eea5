#pragma once
// Finds copies of a receive that were committed after their caller had its answer.
//
// The library repeats a receive when a connection goes silent, and the first copy may still arrive. If the
// caller has settled its messages by then, the copy is a new receive (S21) whose leases nobody sees (S23).

#include <cstdint>
#include <map>
#include <vector>

#include "harness/history/operation.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/port/store.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {

class LateReceives {
 public:
  /// A `max_bytes` that identifies one call in the log, and is far above what any call receives.
  std::uint64_t next_tag() noexcept { return limits::receive_bytes_default - ++calls_; }

  /// The call with this tag has just succeeded.
  void note_answer(std::uint64_t tag, history::Operation call, const testkit::SimCluster& cluster);

  /// A receive of unknown outcome for each late copy in the log.
  std::vector<history::Operation> find(const std::map<LogIndex, port::LogRecord>& log) const;

 private:
  struct Answer {
    history::Operation call;
    /// The newest entry that any peer had applied.
    LogIndex applied;
  };

  std::uint64_t calls_ = 0;
  std::map<std::uint64_t, Answer> answers_;
};

}  // namespace peerq::test
