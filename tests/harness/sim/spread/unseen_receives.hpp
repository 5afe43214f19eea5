#pragma once
// Finds the calls that succeeded although a copy of them may have leased messages that nobody saw: the peer
// gave up on a silent part and went on with the next, or a repeated copy arrived late (S23, S84).

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "harness/history/operation.hpp"
#include "peerq/engine/commands/command.hpp"

namespace peerq::test {

/// Calls are identified by the tags of `LateReceives`.
class UnseenReceives {
 public:
  void note_answer(std::uint64_t tag, history::Operation call, bool has_messages);
  /// A leader has sent this receive in an entry of its shard's log.
  void note_logged(ShardId shard, LogIndex index, const engine::Receive& receive) {
    entries_[receive.max_bytes].emplace(shard, index);
  }

  /// A receive of unknown outcome for each call that has more log entries than its answer accounts for.
  std::vector<history::Operation> find() const;

 private:
  using Position = std::pair<ShardId, LogIndex>;
  struct Answer {
    history::Operation call;
    bool has_messages = false;
  };

  std::map<std::uint64_t, std::set<Position>> entries_;
  std::map<std::uint64_t, Answer> answers_;
};

}  // namespace peerq::test
