#pragma once
// How the founders of a cluster agree on its beginning (docs/protocol.md, founding).
//
// Each knows the addresses of all, and nothing else. They prove themselves as peers do, under a cluster id
// that is made of the addresses and with their places among them for ids. The first in the order of the
// addresses makes the cluster when it has seen all others, and none that belongs to one already; the others
// take it over from whoever has it. Its directory is the decision: nobody is told before that is durable.

#include <atomic>
#include <cstddef>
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

/// The largest frame of a founder that has logged in.
inline constexpr std::size_t founding_bytes_max = 1024 * 1024;

/// What one founder says to the others. **Thread** any.
class Founders {
 public:
  /// `authenticator`: knows the founders by their places, from 1.
  Founders(std::shared_ptr<const PeerAuthenticator> authenticator, port::Founding answer)
      : authenticator_(std::move(authenticator)), answer_(std::move(answer)) {}

  const PeerRules& rules() const noexcept { return authenticator_->rules(); }
  const PeerAuthenticator& authenticator() const noexcept { return *authenticator_; }
  const port::Founding& answer() const noexcept { return answer_; }
  bool is_alone() const { return authenticator_->known().agreed().servers.size() == 1; }

  /// A peer of some cluster has called at this founder's address: it takes it for one of its own.
  void note_sought() const noexcept { is_sought_ = true; }
  bool is_sought() const noexcept { return is_sought_; }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const port::Founding answer_;
  mutable std::atomic<bool> is_sought_{false};
};

struct FoundingParts {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::vector<std::shared_ptr<port::Transport>> transports;
  std::shared_ptr<const Founders> founders;
};

/// Asks the other founders until it is known how the cluster begins. Blocks.
/// **Errors** timeout: the detail says who is missing; peer_rejected: the cluster was formed without this
/// directory, or this is the only founder and the peers of a cluster call at its address.
Result<port::Founding> find_founding(const FoundingParts& parts, SteadyTime deadline);

}  // namespace peerq::remote
