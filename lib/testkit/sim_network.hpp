#pragma once
// A network in virtual time that behaves like TCP with mutual TLS. Connections are ordered and reliable: a
// cut link delays their bytes and does not lose them, and those of one link share its bandwidth.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/transport.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::testkit {

class SimSocket;
class SimTransport;

/// The links between numbered hosts. Host n has the address `SimCluster::address(n)`.
/// **Thread** the simulation's one.
class SimNetwork {
 public:
  /// `links` is read at each use, and must outlive the network.
  SimNetwork(SimScheduler& scheduler, const SimLinks& links) : scheduler_(scheduler), links_(links) {}

  /// The transport of a new process on `host`. `certificate` is what the other side of a connection learns.
  std::shared_ptr<SimTransport> attach(std::size_t host, port::PeerIdentity certificate);

  void cut(std::size_t from, std::size_t to) { cuts_.insert({from, to}); }
  bool is_broken(std::size_t from, std::size_t to) const { return cuts_.contains({from, to}); }
  /// Removes all cuts. What waited behind them is sent now.
  void heal();
  /// Limits each link to and from `host`; 0 removes the limit.
  void set_rate(std::size_t host, std::uint64_t bytes_per_second) { hosts_[host].rate = bytes_per_second; }
  /// The bytes of frames that have reached `host`.
  std::uint64_t received_bytes(std::size_t host) const;
  std::uint64_t accepted_connections() const noexcept { return accepted_connections_; }

 private:
  friend class SimSocket;
  friend class SimTransport;

  struct Host {
    std::weak_ptr<SimTransport> transport;
    /// Without power a host does not even refuse connections.
    bool has_power = true;
    std::uint64_t rate = 0;
    std::uint64_t received_bytes = 0;
  };

  /// Bytes per second; 0 = unlimited.
  std::uint64_t rate(std::size_t from, std::size_t to);
  /// Queues `bytes` on a link that has a rate. Returns when the last of them has left.
  SteadyTime occupy(std::size_t from, std::size_t to, std::size_t bytes);

  SimScheduler& scheduler_;
  const SimLinks& links_;
  std::map<std::size_t, Host> hosts_;
  std::set<std::pair<std::size_t, std::size_t>> cuts_;
  std::map<std::pair<std::size_t, std::size_t>, SteadyTime> busy_until_;
  /// Sockets with something to send over a cut link.
  std::vector<std::shared_ptr<SimSocket>> stalled_;
  std::uint64_t accepted_connections_ = 0;
};

/// The connections of one simulated process. Handlers are called from events of the scheduler.
/// **Thread** the simulation's one. **Ownership** must not outlive the network.
class SimTransport final : public port::Transport, public std::enable_shared_from_this<SimTransport> {
 public:
  SimTransport(SimNetwork& network, std::size_t host, port::PeerIdentity certificate)
      : network_(network), host_(host), certificate_(std::move(certificate)) {}
  ~SimTransport() override;

  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "sim"; }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override;
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override;

  /// No handler of a frozen process is called. Its connections go on receiving until their buffers are full.
  void set_frozen(bool frozen);
  /// The process is dead. The other sides are told that their connections ended, unless the host lost power.
  void crash(bool loses_power);

 private:
  friend class SimSocket;

  struct Port {
    port::ConnectionLimits limits;
    port::Acceptor acceptor;
  };

  std::shared_ptr<SimSocket> add_socket(std::size_t to, const port::ConnectionLimits& limits);

  SimNetwork& network_;
  const std::size_t host_;
  const port::PeerIdentity certificate_;
  std::weak_ptr<Port> port_;
  /// Those whose handler has not had `on_end`, oldest first.
  std::vector<std::shared_ptr<SimSocket>> sockets_;
  bool is_frozen_ = false;
  bool is_dead_ = false;
};

}  // namespace peerq::testkit
