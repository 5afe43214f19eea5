#pragma once
// Returns the store's unused disk space to the system once the load has fallen.
//
// The store's *surplus* is the disk space that it could return. While there is a surplus, the shrinker
// measures the load (the bytes written or freed) for a period. If the load was small compared with the
// surplus, every shard writes a checkpoint, and the store then shrinks in short steps. Each step holds the
// *table lock* (`TableLock`), which keeps other writers out of the tables. No timer runs while there is no
// surplus.

#include <cstdint>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// Each store has one shrinker. **Thread** the data shard's strand.
class Shrinker {
 public:
  explicit Shrinker(const ShardServices& services) noexcept : services_(services) {}

  void poll();
  SteadyTime next_deadline() const noexcept {
    return due_at_ > services_.context.now ? due_at_
                                           : SteadyTime::never();  // an overdue step waits for the table lock
  }

 private:
  enum class Phase : std::uint8_t { idle, watching, shrinking, disabled };

  void watch();
  void decide();
  void step();
  void stepped(port::ShrinkProgress progress);
  void failed(const Error& error);
  void pause();

  const ShardServices& services_;
  Phase phase_ = Phase::idle;
  /// The end of the measuring period, or the time of the next step. It is `never` while the shrinker is idle
  /// and while a step runs.
  SteadyTime due_at_ = SteadyTime::never();
  /// The store's surplus and its total of logged bytes. They are sampled when the measuring period starts,
  /// and again when the shrink starts.
  port::StoreSurplus start_;
  /// The surplus in bytes that the last shrink failed to return. The shrinker tries again only when the
  /// surplus exceeds twice this value.
  std::uint64_t residue_ = 0;
  /// The pause before the next step if the last step was blocked or failed. Otherwise it is 0.
  Milliseconds backoff_{0};
};

}  // namespace peerq::node
