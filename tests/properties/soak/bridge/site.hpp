#pragma once
// A device and a cluster of three peers, as processes of the tool in network namespaces.

#include <optional>
#include <string>
#include <vector>

#include "harness/partition/network.hpp"
#include "harness/partition/processes.hpp"
#include "peerq/client.hpp"

namespace peerq::bridge_soak {

using partition::Host;
using partition::Hosts;

inline const Hosts peer_hosts{0, 1, 2};
/// Runs peerq bridge on the device's directory. It logs in to the peers with a key, over TLS.
inline constexpr Host bridge_host = 3;
/// Runs a server on the same directory, in place of the application.
inline constexpr Host application_host = 4;

/// The soak reaches both ends over shared memory, which no network fault affects. Methods throw on errors.
class Site {
 public:
  /// Starts all processes in an empty directory, and creates a FIFO queue at each end.
  explicit Site(std::string directory);

  partition::Network& network() noexcept { return network_; }
  partition::Processes& processes() noexcept { return processes_; }
  Queue source() { return device_->open_queue("outbox").value(); }
  Queue target() { return cluster_->open_queue("readings").value(); }
  Host leader();

  void start(Host host);

 private:
  std::string socket_of(Host host) const;
  std::vector<std::string> arguments_of(Host host) const;
  Client connect(const Hosts& hosts) const;

  const std::string directory_;
  partition::Network network_;
  partition::Processes processes_;
  std::optional<Client> device_;
  std::optional<Client> cluster_;
};

}  // namespace peerq::bridge_soak
