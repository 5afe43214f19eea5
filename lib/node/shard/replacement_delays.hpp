#pragma once
// Under `keep_last`, lets a replacement with a longer delay than its holder's start the window again (S97).
// The leader logs such a delay as a due time, which the engine never caps, so every release applies the entry
// alike. Only a publish whose subscribers have different delays needs `SendItem::restarts_window`.

#include <cstddef>
#include <deque>
#include <map>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class ReplacementDelays {
 public:
  explicit ReplacementDelays(Replica& replica) : replica_(replica) {}

  /// Call it for each entry of a shard of queues, with the entry's wall time. It points the commands at
  /// changed copies of their items, which are valid until the next call.
  void convert(std::span<engine::Command> commands, WallTime now);

 private:
  /// The queue, the group if the scope is `group`, and the id.
  using Key = std::tuple<QueueId, std::string, std::string>;

  /// The shortest delay of each id in one entry.
  struct Proposal {
    WallTime at;
    std::map<Key, Milliseconds> delays = {};
  };
  struct AskedDelay {
    WallTime at;
    Milliseconds delay;
  };

  /// `capped_` is cleared when it reaches this size, because delivered messages are not removed from it.
  static constexpr std::size_t capped_max = 65'536;

  std::span<const engine::SendItem> converted(QueueId queue, std::span<const engine::SendItem> items);
  bool restart_window(QueueId target, engine::SendItem& item);
  bool note_send(QueueId queue, engine::SendItem item);
  Milliseconds delay_of(const Key& key, const engine::ReplacedMessage& holder, Milliseconds window) const;

  Replica& replica_;
  WallTime now_;
  /// The entries that may not be applied yet, and whose messages the state therefore lacks.
  std::deque<Proposal> unapplied_;
  /// What the last capped send of each id has asked for. The state has only the shortened delay, and by that
  /// measure each send of a steady stream would have a longer one.
  std::map<Key, AskedDelay> capped_;
  std::vector<std::vector<engine::SendItem>> sends_;
  std::vector<std::vector<engine::Transact::Part>> parts_;
};

}  // namespace peerq::node
