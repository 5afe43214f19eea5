#pragma once
// Saves the `PeerRecord` in the background whenever it has changed. That record holds the facts about a peer
// that must survive a restart but are not replicated.

#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// The saver needs no timer, because a catalog that has a leader takes a step with each heartbeat.
/// **Thread** the catalog's strand.
class RecordSaver {
 public:
  explicit RecordSaver(ShardRunner& catalog) noexcept
      : catalog_(catalog), context_(catalog.services.context) {}

  void poll();

 private:
  void on_saved(const Error& error);

  ShardRunner& catalog_;
  Context& context_;
  /// The earliest time of the next write; `never` while a write is in flight.
  SteadyTime save_at_;
  bool has_failed_ = false;
};

}  // namespace peerq::node
