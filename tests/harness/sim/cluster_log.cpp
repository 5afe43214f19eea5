#include "harness/sim/cluster_log.hpp"

#include <algorithm>

#include "harness/history/checkers.hpp"
#include "harness/history/log_check.hpp"

namespace peerq::test {

/// Reads only from the active leader. Its applied entries are committed, and its disk has no conflicting
/// ones: any truncation was written before it could request votes.
void ClusterLog::gather() {
  SimRig& cluster = world_.cluster();
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    port::Store* const store = cluster.serves(peer) ? cluster.store(peer) : nullptr;
    if (store != nullptr) gather_from(*store);
  }
}

void ClusterLog::gather_from(port::Store& store) {
  const auto state = store.log().state(data_shard);
  if (!state) return;
  const LogIndex last = std::min(state->last, store.queues(data_shard).applied());
  const LogIndex first = std::max(next(last_), state->first);
  if (first > last) return;
  is_whole_ = is_whole_ && first == next(last_);
  const auto taken = store.log().read(data_shard, first, last, [this](const port::LogRecord& record) {
    records_.emplace(record.index, record);
    last_ = record.index;
    return Result<void>();
  });
  if (!taken) world_.violation("a committed entry cannot be read: " + taken.error().text());
}

std::optional<Term> ClusterLog::term_of(LogIndex index) const {
  const auto found = records_.find(index);
  return found == records_.end() ? std::nullopt : std::optional(found->second.term);
}

void ClusterLog::record_late_receives() const {
  for (auto& receive : world_.late_receives().find(records_)) world_.record(std::move(receive));
}

void ClusterLog::check() const {
  if (!is_whole_) return;
  world_.report(history::Invariant::i10, history::check_log(world_.history(), records_));
  world_.meet(Sometimes::log_replayed);
}

}  // namespace peerq::test
