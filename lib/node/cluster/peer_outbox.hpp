#pragma once
// Collects the peer messages of the catalog and the data shard, and sends them in order. The outbox has its
// own strand, which the scheduler runs after the shards' strands, in the same pass (`Round`). The heartbeats
// of both shards to one peer therefore travel in one frame. Spread shards do not use the outbox, because they
// cannot share a frame with other shards.

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/scheduler/context.hpp"
#include "node/scheduler/strand.hpp"

namespace peerq::node {

class PeerOutbox final : Stepper {
 public:
  PeerOutbox(StrandGroup& group, port::PeerNetwork& network) : strand_(group, *this), network_(network) {}

  /// Sends the messages after the current step. **Thread** the strand `from`.
  void send(Strand& from, PeerMessages&& messages) {
    from.send(strand_, [this, messages = std::move(messages)]() mutable {
      frames_.merge(messages);
      for (auto& [peer, more] : messages) std::ranges::move(more, std::back_inserter(frames_[peer]));
    });
  }

 private:
  void step(Round&) override {
    strand_.mailbox().drain([](const RequestPointer&) {}, [](Task& task) { task(); });
    for (auto& [peer, frame] : std::exchange(frames_, {})) {
      if (!frame.empty()) network_.send(peer, std::move(frame));
    }
  }

  Strand strand_;
  port::PeerNetwork& network_;
  PeerMessages frames_;
};

}  // namespace peerq::node
