#pragma once
// Takes turns among the chains of messages that a shard has set aside for other shards (S41).
//
// A chain is what goes from one queue to another, in order. One that waits for its target holds up no other.

#include <algorithm>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq::node {

struct MoveChain {
  QueueId queue;
  QueueId target;
  friend constexpr auto operator<=>(const MoveChain&, const MoveChain&) = default;
};

/// **Thread** the strand.
class MoveChains {
 public:
  /// The chain may have messages. Does nothing if it is known.
  void add(MoveChain chain, SteadyTime now) {
    if (!turns_.contains(chain)) put(chain, now);
  }

  /// The chain whose turn it is; none if all wait.
  std::optional<MoveChain> next(SteadyTime now) const {
    if (order_.empty() || order_.begin()->first.at > now) return std::nullopt;
    return order_.begin()->second;
  }

  /// Moves the chain behind the others, and makes it wait until `at`.
  void put_off(MoveChain chain, SteadyTime at) {
    unlist(chain);
    put(chain, at);
  }

  /// Puts the chain off after a failed attempt, for twice as long as last time. Does nothing if it waits.
  void back_off(MoveChain chain, SteadyTime now) {
    if (const auto turn = turns_.find(chain); turn != turns_.end() && turn->second.at > now) return;
    Milliseconds& pause = pauses_[chain];
    pause = std::clamp<Milliseconds>(2 * pause, limits::redrive_pause, pause_max);
    put_off(chain, now + pause);
  }
  void reset_backoff(MoveChain chain) { pauses_.erase(chain); }

  void remove(MoveChain chain) {
    unlist(chain);
    reset_backoff(chain);
  }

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

}  // namespace peerq::node
