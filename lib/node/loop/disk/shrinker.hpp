#pragma once
// Returns the store's unused disk space to the system once the load has fallen.
//
// While the store has a surplus, the load is watched for a period. If it was small against the surplus, every
// shard writes a checkpoint, and the store then shrinks in short steps, each under the table lock. Without a
// surplus no timer runs.

#include <cstdint>

#include "shard/replica.hpp"

namespace peerq::node {

/// One for each store. **Thread** the data shard's strand.
class Shrinker {
 public:
  explicit Shrinker(const ShardServices& services) noexcept : services_(services) {}

  void poll();
  SteadyTime next_deadline() const noexcept {
    return due_at_ > services_.context.now ? due_at_
                                           : SteadyTime::never();  // otherwise it waits for the lock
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
  /// The end of the period, or the time of the next step; never while idle and during a step.
  SteadyTime due_at_ = SteadyTime::never();
  /// The store's figures at the start of the period, and then at the start of the shrink.
  port::StoreSurplus start_;
  /// The surplus that a shrink has failed to return. It is tried again when the surplus has doubled.
  std::uint64_t residue_ = 0;
  /// The pause after the last step if that was blocked or failed, otherwise 0.
  Milliseconds backoff_{0};
};

}  // namespace peerq::node
