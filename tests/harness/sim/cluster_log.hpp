#pragma once
// The committed entries of the data shard, collected during the run because the peers compact their logs.
// They are replayed through the reference model at the end.

#include <cstdint>
#include <map>
#include <optional>

#include "harness/sim/cluster_clients.hpp"
#include "peerq/port/store.hpp"

namespace peerq::test {

class ClusterLog {
 public:
  explicit ClusterLog(ClusterWorld& world) : world_(world) {}

  /// Collects new entries. Call it often enough that none is compacted first.
  void gather();

  LogIndex last() const noexcept { return last_; }
  /// None if the entry is not known to be committed, or was missed.
  std::optional<Term> term_of(LogIndex index) const;

  /// Adds to the history the receives that were committed after their callers had an answer.
  void record_late_receives() const;

  /// I10: the log explains every answer that clients got. I15: failed sends are not in it. Checks nothing if
  /// part of the log was missed.
  void check() const;

 private:
  void gather_from(port::Store& store);

  ClusterWorld& world_;
  std::map<LogIndex, port::LogRecord> records_;
  LogIndex last_;
  bool is_whole_ = true;
};

}  // namespace peerq::test
