#pragma once
// The configuration of a server, and the state that its connections share.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "call/request_pool.hpp"
#include "call/service.hpp"
#include "os/refusal_log.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/receipt.hpp"
#include "remote/login.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/peer/joining.hpp"
#include "remote/peer/peer_authenticator.hpp"

namespace peerq::remote {

/// Passes incoming peer messages to the node. Each peer's messages are delivered in order, one batch at a
/// time. Once a peer has used a new connection, messages on its older connections are dropped, because they
/// would arrive out of order. **Thread** any.
class PeerInbox {
 public:
  explicit PeerInbox(std::shared_ptr<port::PeerListener> listener) noexcept
      : listener_(std::move(listener)) {}

  /// Returns the number for a connection on which a peer has just logged in. The numbers increase.
  std::uint64_t next_login() {
    const std::lock_guard lock(mutex_);
    return ++logins_;
  }

  /// `login` is the connection's number from `next_login`. Returns false, and delivers nothing, if the peer
  /// has already sent something on a newer connection.
  bool deliver(PeerId from, std::uint64_t login, std::vector<port::PeerEnvelope>&& messages) {
    Sender& sender = sender_of(from);
    const std::lock_guard lock(sender.mutex);
    if (login < sender.login) return false;
    sender.login = login;
    listener_->on_messages(from, std::move(messages));
    return true;
  }

 private:
  struct Sender {
    /// Held while a batch of this sender is delivered.
    std::mutex mutex;
    std::uint64_t login = 0;
  };

  Sender& sender_of(PeerId peer) {
    const std::lock_guard lock(mutex_);
    return senders_[peer];
  }

  const std::shared_ptr<port::PeerListener> listener_;
  std::mutex mutex_;
  std::uint64_t logins_ = 0;
  std::map<PeerId, Sender> senders_;
};

/// A `transient` refusal is expected for a while when a peer bootstraps, joins or is removed. Any other
/// refusal is a `fault`.
enum class RefusalKind : std::uint8_t { fault, transient };

/// Chooses the log level of transient refusals. Such a refusal is logged once as information, and as a
/// warning only if it persists. **Thread** any.
class TransientRefusals {
 public:
  /// Records a refusal, and returns the level at which to log it. Returns nothing for a repeat within
  /// `warning_after` of the first refusal.
  std::optional<LogLevel> note(const std::string& detail, SteadyTime now) {
    const std::lock_guard lock(mutex_);
    std::erase_if(streaks_, [now](const auto& one) { return one.second.last + gap_max < now; });
    if (streaks_.size() == streaks_max && !streaks_.contains(detail)) return LogLevel::warning;
    const auto [streak, is_new] = streaks_.try_emplace(detail, Streak{now, now});
    if (is_new) return LogLevel::info;
    streak->second.last = now;
    if (now < streak->second.first + warning_after) return std::nullopt;
    return LogLevel::warning;
  }

 private:
  static constexpr auto warning_after = std::chrono::seconds(60);
  /// A *streak* is a series of refusals with the same detail text. It ends after a gap of this length, which
  /// is longer than a rejected peer ever waits before it dials again.
  static constexpr auto gap_max = std::chrono::seconds(30);
  static constexpr std::size_t streaks_max = 64;

  struct Streak {
    SteadyTime first;
    SteadyTime last;
  };

  std::mutex mutex_;
  /// The current streaks, keyed by the detail text of their error.
  std::map<std::string, Streak> streaks_;
};

/// A login, and the secret that it depends on, if any.
struct AcceptedLogin {
  PrincipalId principal;
  /// The hash against which the password was checked.
  std::string password_hash = {};
  std::optional<PublicKey> key = {};

  bool has_secret() const noexcept { return key || !password_hash.empty(); }
  /// Whether the secret has been changed or removed. The removal of the user is left to the check of rights,
  /// which refuses every call and can say why.
  bool has_ended(const port::Permissions& users) const {
    const auto user = users.find(principal);
    if (user == nullptr || !has_secret()) return false;
    const auto& row = user->info().row;
    return key ? !std::ranges::contains(row.keys, *key) : row.password != password_hash;
  }
};

/// Checks a client's login, and finds the user that it belongs to. **Thread** any.
class ClientAuthenticator {
 public:
  using Answer = UniqueFunction<void(Result<AcceptedLogin>)>;
  virtual ~ClientAuthenticator() = default;
  /// Calls `answer` once, possibly later and on another thread. **Errors** auth_required, auth_failed,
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
  /// `peers` authenticates other members, and `peer_listener` receives their messages. If either is null,
  /// members cannot log in.
  std::shared_ptr<const PeerAuthenticator> peers = nullptr;
  std::shared_ptr<port::PeerListener> peer_listener = nullptr;
  /// Answers the bootstrap queries of the initial members. If null, no peer can log in to bootstrap.
  std::shared_ptr<const BootstrapPeer> bootstrap = nullptr;
  /// Admits peers that were added to the cluster. If null, no peer can join.
  std::shared_ptr<const JoinConfig> joining = nullptr;
  /// Whether connections are checked every second, and dropped if they are silent or slow to log in. The
  /// checks are unnecessary if all clients are trusted processes on this machine, because the kernel reports
  /// when such a process ends.
  bool polls_connections = true;
  /// Whether the node is a single node rather than a peer of a cluster; see `feature_lone_server`.
  bool is_lone = false;
  /// Whether this peer formed its cluster from an empty directory. Only such a cluster can be a second one,
  /// so a peer that has joined, or was converted, recovered or restored, ignores rivals (R41).
  bool has_formed_cluster = false;
};

/// **Thread** any.
struct ServerContext {
  explicit ServerContext(ServerConfig own) : config(std::move(own)), inbox(config.peer_listener) {}

  bool accepts_clients() const noexcept { return !is_retired && !is_outsider; }
  /// Whether this peer was a member and has been removed. The server then refuses clients with that reason.
  bool was_removed() const { return is_outsider && config.service->was_member(); }

  const ServerConfig config;
  /// Limits the rate at which refusals are logged. Refusals of all kinds share one limit.
  os::RefusalLog refusals{
      os::RefusalLimit{.lines_max = 20, .interval = std::chrono::seconds(10), .is_polled = true}};
  TransientRefusals transient_refusals;
  PeerInbox inbox;
  /// One pool serves all connections, so its memory does not grow with their number.
  const std::unique_ptr<node::RequestPool> request_pool = std::make_unique<node::RequestPool>();
  /// Set by `Server::retire`.
  std::atomic<bool> is_retired{false};
  /// Whether the other peers say that this peer is not a member (`Service::is_outsider`), as of the server's
  /// last poll.
  std::atomic<bool> is_outsider{false};
  /// Whether a member has confirmed this peer's removal (`Service::removal_notice`), as of the server's last
  /// poll.
  std::atomic<bool> has_removal_notice{false};
};

}  // namespace peerq::remote
