#pragma once
// The test kit's journal as the Log port, for one simulated peer.

#include <vector>

#include "testkit/sim_log.hpp"

namespace peerq::support {

/// A commit is durable at once; to simulate a slow disk, the caller commits later.
class JournalLog final : public port::Log {
 public:
  explicit JournalLog(testkit::SimJournal& journal) : journal_(&journal) {}

  Result<port::ShardLogState> state(ShardId id) override {
    port::ShardLogState out;
    const auto found = journal_->current().find(id);
    if (found == journal_->current().end()) return out;
    const auto& log = found->second;
    out.hard = log.hard;
    out.snapshot = log.snapshot;
    out.first = log.records.empty() ? next(log.snapshot.index) : log.records.begin()->first;
    out.last = log.records.empty() ? log.snapshot.index : log.records.rbegin()->first;
    out.last_term = log.records.empty() ? log.snapshot.term : log.records.rbegin()->second.term;
    return out;
  }
  Result<void> commit(const std::vector<port::LogWrite>& writes) override {
    journal_->write(writes);
    journal_->sync();
    return {};
  }
  Result<void> read(ShardId id, LogIndex first, LogIndex last, Visitor visit) override {
    const auto found = journal_->current().find(id);
    if (found == journal_->current().end()) return {};
    const auto& records = found->second.records;
    for (auto at = records.lower_bound(first); at != records.end() && at->first <= last; ++at) {
      if (journal_->is_damaged(id, at->first)) return Error(errc::corrupt, "a damaged record");
      if (auto visited = visit(at->second); !visited) return visited;
    }
    return {};
  }
  port::LogUsage usage() const override { return {}; }

 private:
  testkit::SimJournal* journal_;
};

}  // namespace peerq::support
