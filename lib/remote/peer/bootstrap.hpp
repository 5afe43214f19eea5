#pragma once
// How the founders of a cluster agree on its beginning (docs/protocol.md, founding).
//
// Each knows the addresses of all, and nothing else. They prove themselves as peers do, under a cluster id
// that is made of the addresses and with their places among them for ids. The first in the order of the
// addresses makes the cluster when it has seen all others, and none that belongs to one already; the others
// take it over from whoever has it. Its directory is the decision: nobody is told before that is durable.

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"
#include "remote/peer/peer_authenticator.hpp"

namespace peerq::remote {

/// What one founder says to the others. **Thread** any.
class BootstrapPeer {
 public:
  /// `authenticator`: knows the founders by their places, from 1.
  BootstrapPeer(std::shared_ptr<const PeerAuthenticator> authenticator, port::Founding status)
      : authenticator_(std::move(authenticator)), status_(std::move(status)) {}

  const PeerRules& rules() const noexcept { return authenticator_->rules(); }
  const std::shared_ptr<const PeerAuthenticator>& authenticator() const noexcept { return authenticator_; }
  const port::Founding& status() const noexcept { return status_; }
  bool is_alone() const { return authenticator_->known().committed().servers.size() == 1; }

  /// A peer of some cluster has called at this founder's address: it takes it for one of its own.
  void note_contacted() const noexcept { was_contacted_ = true; }
  bool was_contacted() const noexcept { return was_contacted_; }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const port::Founding status_;
  mutable std::atomic<bool> was_contacted_{false};
};

struct BootstrapConfig {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::vector<std::shared_ptr<port::Transport>> transports;
  std::shared_ptr<const BootstrapPeer> self;
};

/// Asks the other founders until it is known how the cluster begins. Blocks.
/// **Errors** timeout: the detail says who is missing; peer_rejected: the cluster was formed without this
/// directory, or this is the only founder and the peers of a cluster call at its address.
Result<port::Founding> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline);

}  // namespace peerq::remote
