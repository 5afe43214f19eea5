#pragma once
// Moves messages between shards (S41), for dead-lettering and redrives. The source shard first marks a
// message as *moving*. The mover then *offers* the message to the target shard in an `Arrive` command, and
// records the target's answer on the source shard in a `Moved` command. Both commands are idempotent, so a
// crash between them does no harm.
//
// The router delivers an `Arrive` to the leader of the target shard, as it does any other call.
//
// A source shard keeps a separate batch for each target shard, so a target that does not answer delays no
// other target. At most one batch is in flight to each target shard. The messages that move from one queue to
// one target queue form a *chain*, and the chains that lead to the same target shard take turns.
//
// When a redrive is stopped, its moving messages cannot simply return to the source queue. The target may
// have stored them just before a crash, and they would then be in both queues. The mover therefore still
// offers them, and returns them only if the target refuses them.

#include <algorithm>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "call/inline.hpp"
#include "node/shard/cold_payloads.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

/// Identifies a chain: the messages that move from `queue` to `target`. Each message has a *transfer number*,
/// and the messages must arrive in the order of these numbers.
struct MoveChain {
  QueueId queue;
  QueueId target;
  friend constexpr auto operator<=>(const MoveChain&, const MoveChain&) = default;
};

/// Decides which of a shard's chains may send the next batch to another shard (S41).
///
/// The chains take turns, and a chain that waits for its target delays no other chain.
/// **Thread** the shard's strand.
class MoveChains {
 public:
  /// Adds a chain that may have messages to move. Does nothing if the chain is already listed.
  void add(MoveChain chain, SteadyTime now) {
    if (!turns_.contains(chain)) put(chain, now);
  }

  /// Returns the chain whose turn it is, or nothing if all chains are waiting.
  std::optional<MoveChain> next(SteadyTime now) const {
    if (order_.empty() || order_.begin()->first.at > now) return std::nullopt;
    return order_.begin()->second;
  }

  /// Moves the chain behind the others, and makes it wait until `at`.
  void put_off(MoveChain chain, SteadyTime at) {
    unlist(chain);
    put(chain, at);
  }

  /// Pauses the chain after a failed offer. Each pause is twice as long as the previous one. Does nothing if
  /// the chain is still pausing, so that the failures of one batch count only once. If `block` has stopped
  /// the chain, the pause replaces the block.
  void back_off(MoveChain chain, SteadyTime now) {
    if (const auto turn = turns_.find(chain);
        turn != turns_.end() && turn->second.at > now && !is_blocked(chain))
      return;
    Milliseconds& pause = pauses_[chain];
    pause = std::clamp<Milliseconds>(2 * pause, limits::redrive_pause, pause_max);
    put_off(chain, now + pause);
  }
  /// Gives the chain no more turns until `unblock` or `back_off` is called.
  void block(MoveChain chain) { put_off(chain, SteadyTime::never()); }
  void unblock(MoveChain chain, SteadyTime now) {
    if (is_blocked(chain)) put_off(chain, now);
  }
  void reset_backoff(MoveChain chain) { pauses_.erase(chain); }

  void remove(MoveChain chain) {
    unlist(chain);
    reset_backoff(chain);
  }

  bool empty() const noexcept { return order_.empty(); }
  SteadyTime next_at() const noexcept {
    return order_.empty() ? SteadyTime::never() : order_.begin()->first.at;
  }

 private:
  struct Turn {
    SteadyTime at;
    std::uint64_t number = 0;
    friend constexpr auto operator<=>(const Turn&, const Turn&) = default;
  };

  static constexpr Milliseconds pause_max{1'000};

  bool is_blocked(MoveChain chain) const {
    const auto turn = turns_.find(chain);
    return turn != turns_.end() && turn->second.at == SteadyTime::never();
  }
  void unlist(MoveChain chain) {
    const auto turn = turns_.find(chain);
    if (turn == turns_.end()) return;
    order_.erase({turn->second, chain});
    turns_.erase(turn);
  }

  void put(MoveChain chain, SteadyTime at) {
    const Turn turn{at, ++last_turn_};
    turns_.emplace(chain, turn);
    order_.emplace(turn, chain);
  }

  std::map<MoveChain, Turn> turns_;
  std::set<std::pair<Turn, MoveChain>> order_;
  /// The last pause of each chain whose last offer failed.
  std::map<MoveChain, Milliseconds> pauses_;
  std::uint64_t last_turn_ = 0;
};

/// Moves the messages of one source shard. **Thread** the source shard's strand.
class MessageMover {
 public:
  explicit MessageMover(ShardRunner& shard) noexcept
      : shard_(shard), replica_(shard.replica), context_(shard.services.context) {}

  /// Records that these queues have moving messages.
  void note(const std::vector<QueueId>& queues) { queues_.insert(queues.begin(), queues.end()); }
  /// Finds the messages that were already moving when this peer became the shard's active leader.
  void resume();
  /// Forgets all moves in progress. Call it when this peer is no longer the shard's active leader.
  void reset();
  PEERQ_INLINE void poll() {
    if (!idle()) advance();
  }
  PEERQ_INLINE SteadyTime next_deadline() const { return idle() ? SteadyTime::never() : next_turn(); }

 private:
  using Messages = std::vector<engine::MovingMessage>;

  struct Batch {
    MoveChain chain;
    /// The messages to offer to the target once the source's log is durable up to the entry `held_until`.
    Messages held;
    /// The shard that the catalog names for the target queue. For a spread queue, the router replaces it by
    /// the shard of the right part.
    ShardId target;
    LogIndex held_until;
    /// The number of unfinished operations. It is 1 while the mover asks the target how many messages fit.
    /// After that, it counts the messages whose `Arrive` or `Moved` command has not finished.
    std::size_t in_flight = 0;
    /// Set if the batch consists only of the first message of a stopped redrive. The field then holds the
    /// redrive's later messages. If the target refuses the first message, the later messages return to the
    /// source queue with it.
    std::optional<Messages> returning;
    /// The chains whose turn came while this batch was in flight, in the order of their turns.
    std::vector<MoveChain> blocked;

    bool idle() const noexcept { return in_flight == 0 && held.empty(); }
  };

  bool idle() const noexcept { return queues_.empty() && chains_.empty() && batches_.empty(); }
  void advance();
  SteadyTime next_turn() const;
  bool can_move() const noexcept {
    return replica_.serves && !replica_.is_stopped() && context_.life.is_running();
  }
  Batch& batch_for(MoveChain chain);
  void prepare(Batch& batch, MoveChain chain);
  void hold(Batch& batch, Messages messages, std::optional<std::size_t> fitting);
  void fetch_and_offer(Batch& batch);
  void offer_intact(Batch& batch, Messages messages, const CorruptPayloads& corrupt);
  void offer(Batch& batch, Messages messages, std::uint64_t after);
  void answered(Batch& batch, const engine::MovingRow::Key& key, std::optional<errc> code);
  void refuse(Batch& batch, const Messages& messages, errc code);
  void confirm(Batch& batch, const engine::MovingRow::Key& key, errc code);

  /// Returns a function that calls `function`, unless `reset` was called first.
  template <class Function>
  auto unless_reset(Function function) {
    return [this, resets = resets_, function = std::move(function)](auto&&... arguments) mutable {
      if (resets == resets_) function(std::forward<decltype(arguments)>(arguments)...);
    };
  }

  ShardRunner& shard_;
  const Replica& replica_;
  const Context& context_;
  /// The queues whose chains have yet to be added to `chains_`.
  std::set<QueueId> queues_;
  MoveChains chains_;
  /// The batch for each target shard. A batch is removed only when it is idle, so callbacks may hold a
  /// reference to it.
  std::map<ShardId, Batch> batches_;
  std::uint64_t resets_ = 0;
};

}  // namespace peerq::node
