#pragma once
// Lets clients of other threads, processes and machines use a node's queues.
//
// Every connection is a `Visit`: it says who it is, then its calls become requests of the node. Answers are
// sent by whoever finished the request. Nothing of a visit outlives its connection but what the node has
// accepted.

#include <atomic>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "node/service.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/receipt.hpp"
#include "peerq/port/store.hpp"
#include "peerq/port/transport.hpp"
#include "remote/login.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/peer/joining.hpp"
#include "remote/peer/peer_authenticator.hpp"
#include "remote/peer/peer_inbox.hpp"
#include "remote/server/refusal_log.hpp"

namespace peerq::remote {

/// Decides who a client is. **Thread** any.
class ClientAuthenticator {
 public:
  using Answer = UniqueFunction<void(Result<PrincipalId>)>;
  virtual ~ClientAuthenticator() = default;
  /// Calls `answer` once, perhaps on another thread and after a while. **Errors** auth_required, auth_failed,
  /// auth_busy, config_insecure.
  virtual void identify(const Handshake& handshake, const port::Login& login,
                        const port::PeerIdentity& client, Answer answer) = 0;
};

struct ServerConfig {
  std::shared_ptr<node::Service> service;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<const port::ReceiptSealer> sealer;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<ClientAuthenticator> authenticator;
  ClusterId cluster;
  PeerId peer;
  /// Who the other peers are, and who hears them. Null: no peers are taken.
  std::shared_ptr<const PeerAuthenticator> peers = nullptr;
  std::shared_ptr<port::PeerListener> peer_listener = nullptr;
  /// Answers founders of the cluster that ask about it. Null: there are none.
  std::shared_ptr<const BootstrapPeer> bootstrap = nullptr;
  /// Lets in who was added to the cluster. Null: nobody is.
  std::shared_ptr<const JoinConfig> joining = nullptr;
};

class Server : public std::enable_shared_from_this<Server> {
 public:
  explicit Server(ServerConfig config) noexcept
      : config_(std::move(config)), refusals_(config_.service), inbox_(config_.peer_listener) {}

  /// Where it listens, as clients take it. **Errors** as port::Transport::listen.
  Result<std::string> listen(const std::shared_ptr<port::Transport>& transport, const std::string& address);
  /// Ends the listeners, then every connection once its last answers have gone, and waits for that. Calls
  /// that are under way end in the node as if their callers had gone. What has not ended at the deadline goes
  /// on to its end.
  void close(SteadyTime deadline = SteadyTime::never());
  /// Sends clients away, so that they find another server, and lets no more in. Peers stay.
  void retire();
  /// Ends everything at once, and waits for nothing.
  void abandon();
  std::size_t connections() const;

 private:
  class ServerConnection;
  using Connections = std::vector<std::shared_ptr<ServerConnection>>;

  std::shared_ptr<port::ConnectionHandler> accept(std::shared_ptr<port::Connection> connection);
  void schedule_poll();
  void remove(const ServerConnection& visit);
  Connections live_connections() const;
  bool takes_clients() const noexcept { return !is_retired_ && !is_outsider_; }
  /// The peer that this is has left its cluster: clients are told so.
  bool has_left() const { return is_outsider_ && config_.service->was_member(); }
  void disconnect_clients() const;
  void poll_membership();

  const ServerConfig config_;
  RefusalLog refusals_;
  PeerInbox inbox_;
  mutable std::mutex mutex_;
  bool closed_ = false;
  bool is_polling_ = false;
  std::atomic<bool> is_retired_{false};
  /// Of the node, when it was last asked.
  std::atomic<bool> is_outsider_{false};
  std::vector<std::unique_ptr<port::Listener>> listeners_;
  /// Held as long as their connections last. In order of arrival, so that a simulation is reproducible.
  std::list<std::weak_ptr<ServerConnection>> connections_;
  std::map<const ServerConnection*, std::list<std::weak_ptr<ServerConnection>>::iterator> positions_;
  /// Raised whenever one leaves.
  std::atomic<std::uint32_t> removals_{0};
};

}  // namespace peerq::remote
