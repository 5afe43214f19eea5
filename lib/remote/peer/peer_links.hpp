#pragma once
// The ways to all other peers of the cluster.

#include <cstddef>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "peerq/port/executor.hpp"
#include "remote/peer/peer_link.hpp"

namespace peerq::remote {

struct PeerLinksConfig {
  PeerLinkConfig link;
  /// One whose timer nobody else uses (`GuestExecutor`).
  std::shared_ptr<port::Executor> executor;
  std::vector<std::shared_ptr<port::Transport>> transports;
  /// Who was added and may come, by their places (remote/peer/joining.hpp). Null: nobody is told.
  std::shared_ptr<KnownPeers> joining_peers = nullptr;
};

/// Keeps a connection to each other peer that is known, and says things on it. What they say comes in at the
/// server (`ServerParts::peer_listener`). To be closed before it is let go.
/// **Thread** any.
class PeerLinks final : public port::PeerNetwork, public std::enable_shared_from_this<PeerLinks> {
 public:
  explicit PeerLinks(PeerLinksConfig config) noexcept : config_(std::move(config)) {}

  void connect(const port::Membership& members, const std::vector<port::Server>& coming) override;
  Error check(const std::string& address) const override;
  void expect(const std::vector<std::string>& addresses) override;
  void send(PeerId peer, std::vector<port::PeerWord>&& words) override;
  std::optional<std::size_t> unsent_bytes(PeerId peer) const override;
  /// Ends all connections. Not called by a transport.
  void close();

 private:
  using Links = std::map<PeerId, std::shared_ptr<PeerLink>>;

  void arm(SteadyTime at);
  void poll();
  Links update_links();
  std::shared_ptr<PeerLink> make_link(const port::Server& peer);
  std::shared_ptr<PeerLink> find(PeerId peer) const;

  PeerLinksConfig config_;
  mutable std::mutex mutex_;
  bool closed_ = false;
  Links links_;
  /// Apart from the other lock: links ask for their alarm while they are looked at.
  std::mutex timer_mutex_;
  SteadyTime armed_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
