#pragma once
// What the peers of a simulated cluster have decided on: the committed entries of the data shard, gathered
// while they live, since their own logs forget them. In the end it is replayed through the reference model.

#include <cstdint>
#include <map>
#include <optional>

#include "harness/sim/cluster_clients.hpp"
#include "peerq/port/store.hpp"

namespace peerq::test {

class ClusterLog {
 public:
  explicit ClusterLog(ClusterWorld& world) : world_(world) {}

  /// Takes up what is new. To be called so often that no log has forgotten it.
  void gather();

  LogIndex last() const noexcept { return last_; }
  /// None: not committed yet, as far as is known here, or missed.
  std::optional<Term> term_of(LogIndex index) const;

  /// Adds to the history the receives that were committed after their callers had an answer.
  void record_late_receives() const;

  /// I10: the log explains every answer that clients got; I15: what failed is not in it. Looks at nothing
  /// when a part of the log was missed.
  void check() const;

 private:
  void gather_from(port::Store& store);

  ClusterWorld& world_;
  std::map<LogIndex, port::LogRecord> records_;
  LogIndex last_;
  bool is_whole_ = true;
};

}  // namespace peerq::test
