#pragma once
// This folder connects a peer to the other peers of its cluster. It bootstraps or joins the cluster,
// authenticates peers, and keeps an outgoing connection to each member. The code that opens a node
// (`lib/api/open`) runs the bootstrap or the join, and blocks meanwhile. After that, the shards send their
// peer messages through `PeerLinks`, and the server checks incoming logins with `PeerAuthenticator`. Nothing
// here has a strand, so mutexes guard the shared state: timers run on the executor's core lane, connection
// events on a transport's thread, and sends on the caller's thread.
//
// `PeerLinks` holds the outgoing connections to all other peers of the cluster.

#include <cstddef>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "peerq/port/executor.hpp"
#include "remote/peer/founder_calls.hpp"
#include "remote/peer/member_search.hpp"
#include "remote/peer/peer_link.hpp"

namespace peerq::remote {

struct PeerLinksConfig {
  PeerLinkConfig link;
  std::shared_ptr<port::Executor> executor;
  std::vector<std::shared_ptr<port::Transport>> transports;
  /// The peers whose addresses were added to the cluster, and that may now join. Their real ids are not known
  /// yet, so they are listed under ids derived from their addresses (`provisional_id`). `PeerLinks::expect`
  /// updates this list. May be null.
  std::shared_ptr<KnownPeers> joining_peers = nullptr;
  /// The addresses at which to ask for the current members if too few of the known members answer
  /// (`MemberSearch`).
  std::vector<std::string> service_addresses = {};
  /// Unset if this peer calls no founders.
  std::optional<FounderCallsConfig> founder_calls = {};
};

/// Keeps a connection to each known peer, and sends messages on that connection. Incoming messages arrive at
/// the server instead (`ServerConfig::peer_listener`). Call `close` before destroying this object.
/// **Thread** any.
class PeerLinks final : public port::PeerNetwork, public std::enable_shared_from_this<PeerLinks> {
 public:
  explicit PeerLinks(PeerLinksConfig config) noexcept : config_(std::move(config)) {}

  void connect(const port::Membership& members, const std::vector<port::Server>& coming) override;
  Error check(const std::string& address) const override;
  void expect(const std::vector<std::string>& addresses) override;
  void send(PeerId peer, std::vector<port::PeerEnvelope>&& messages) override;
  std::optional<std::size_t> unsent_bytes(PeerId peer) const override;
  /// Returns advice for the operator if this peer has certainly been removed, and null otherwise. See
  /// `Service::removal_notice`.
  const char* removal_notice() const { return config_.link.authenticator->removal_notice(); }
  /// Ends all connections. Must not be called from a transport's thread.
  void close();

 private:
  using Links = std::map<PeerId, std::shared_ptr<PeerLink>>;

  void arm(SteadyTime at);
  void poll();
  SteadyTime poll_search();
  SteadyTime poll_founder_calls();
  PeerLink::Alarm make_alarm();
  Links update_links();
  std::shared_ptr<PeerLink> make_link(const port::Server& peer);
  std::shared_ptr<PeerLink> find(PeerId peer) const;

  PeerLinksConfig config_;
  mutable std::mutex mutex_;
  bool closed_ = false;
  Links links_;
  /// The search for members. It is null before the first poll, after `close`, and if there are no service
  /// addresses.
  std::shared_ptr<MemberSearch> search_;
  /// Likewise null before the first poll, after `close`, and if it is not configured.
  std::shared_ptr<FounderCalls> founder_calls_;
  /// Guards `armed_at_`. It is separate from `mutex_`, because a link calls `arm` from any thread, with the
  /// link's own lock held.
  std::mutex timer_mutex_;
  SteadyTime armed_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
