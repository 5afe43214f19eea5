#include "api/open/discovery.hpp"

#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>

#include "adapters/security/body_digest.hpp"
#include "adapters/wire/codec.hpp"
#include "api/deadline.hpp"
#include "api/open/peer_checks.hpp"
#include "api/waiting.hpp"
#include "remote/client/client.hpp"
#include "remote/peer/joining.hpp"
#include "remote/transport_for.hpp"

namespace peerq::detail {

namespace {

/// The provisional cluster id under which the initial members meet. A peer with a different list of addresses
/// gets a different id, and is rejected.
ClusterId bootstrap_cluster_id(const std::vector<std::string>& addresses) {
  std::string text = "peerq founding 1";
  for (const auto& address : addresses) text.append(1, '\0').append(address);
  const port::Digest::Value digest = security::make_body_digest()->of(as_bytes(text));
  ClusterId out;
  std::copy_n(digest.begin(), out.bytes.size(), out.bytes.begin());
  return out;
}

std::shared_ptr<const remote::BootstrapPeer> provisional_peer(remote::PeerRules rules,
                                                              const std::vector<port::Server>& others,
                                                              port::BootstrapStatus status) {
  auto known = std::make_shared<remote::KnownPeers>();
  known->set_committed(others);
  return std::make_shared<remote::BootstrapPeer>(
      std::make_shared<remote::PeerAuthenticator>(std::move(rules), std::move(known)), std::move(status));
}

/// The reasons are shown without a login, so they name no addresses.
const char* reason_to_wait(remote::Awaited awaited) {
  switch (awaited) {
    case remote::Awaited::initial_members:
    case remote::Awaited::formation: break;
    case remote::Awaited::own_address: return "this peer cannot reach itself at its own address";
    case remote::Awaited::admission: return "this peer is waiting to join the cluster";
    case remote::Awaited::quorum:
      return "this peer is waiting to join the cluster, which has no quorum; if this peer was a member, put "
             "its volume back; if most voters are lost for good, run peerq cluster recover";
    case remote::Awaited::shard_majority:
      return "this peer has an empty directory, and a shard has no majority without its former data; put its "
             "volume back or, if that is lost for good, run peerq cluster recover-shard";
  }
  return "this peer is waiting for the cluster to form";
}

/// Tells the log, the observer and the health probes what a peer without a cluster is waiting for.
class DiscoveryReporter {
 public:
  DiscoveryReporter(const PeerSetup& setup, const NodeDependencies& parts)
      : setup_(setup), parts_(parts), reports_(parts.clock->steady() + first_report_delay) {}

  void operator()(remote::Awaited awaited, const std::string& responses) {
    const ClusterOptions& options = setup_.options;
    if (!responses.empty() && reports_.take_turn(parts_.clock->steady())) report(awaited, responses);
    if (awaited == remote::Awaited::shard_majority && !std::exchange(has_warned_of_shard_, true))
      parts_.observer->log(LogLevel::warning, "cannot join the cluster yet: " + responses);
    if (is_first_start(awaited) && !std::exchange(has_raised_event_, true))
      parts_.observer->event(NodeEvent::awaiting_peers, {}, 1);
    // Never ready (R47): a peer that cannot reach its cluster looks just like one at the first start.
    if (options.on_waiting) options.on_waiting({.alive = true, .reason = reason_to_wait(awaited)});
  }

 private:
  /// Peers that are started together find each other in this time.
  static constexpr auto first_report_delay = std::chrono::seconds(2);

  bool is_first_start(remote::Awaited awaited) const {
    return awaited == remote::Awaited::initial_members && setup_.options.auto_join;
  }

  /// A wait that outlasts the first report is a warning, because an embedded node logs nothing less.
  void report(remote::Awaited awaited, const std::string& responses) {
    ++report_count_;
    if (awaited == remote::Awaited::own_address) return warn_of_own_address(responses);
    std::string line = "still waiting for " + responses;
    if (is_first_start(awaited)) {
      line +=
          "; this peer is not ready without its cluster, so start all initial members at once (a StatefulSet "
          "needs podManagementPolicy: Parallel)";
    }
    parts_.observer->log(report_count_ == 1 ? LogLevel::info : LogLevel::warning, line);
    // A joining peer has checked its address already.
    const bool is_forming =
        awaited == remote::Awaited::initial_members || awaited == remote::Awaited::formation;
    if (is_forming && report_count_ == 2 && !is_own_address_open(setup_, parts_))
      warn_of_own_address(setup_.options.address);
  }

  void warn_of_own_address(const std::string& place) const {
    parts_.observer->log(
        LogLevel::warning,
        "this peer cannot reach itself at " + place +
            "; check that its `address` leads to this machine, at the port that it listens on");
  }

  const PeerSetup& setup_;
  const NodeDependencies& parts_;
  WaitReports reports_;
  std::uint64_t report_count_ = 0;
  bool has_warned_of_shard_ = false;
  bool has_raised_event_ = false;
};

remote::BootstrapConfig discovery_config(const PeerSetup& setup, const NodeDependencies& parts,
                                         std::shared_ptr<const remote::BootstrapPeer> self) {
  return {.clock = parts.clock,
          .executor = parts.executor,
          .entropy = parts.entropy,
          .protocol = setup.protocol,
          .transports = setup.transports,
          .self = std::move(self),
          .on_waiting = DiscoveryReporter(setup, parts),
          .stop = parts.stop};
}

/// A server without a node, which answers only bootstrap queries.
class BootstrapServer {
 public:
  BootstrapServer(const PeerSetup& setup, const NodeDependencies& parts,
                  const std::shared_ptr<const remote::BootstrapPeer>& self)
      : placeholder_(std::make_shared<remote::Client>(node::Environment{.clock = parts.clock,
                                                                        .executor = parts.executor,
                                                                        .codec = wire::make_codec(),
                                                                        .digest = nullptr,
                                                                        .calendar = nullptr,
                                                                        .observer = parts.observer},
                                                      remote::ClientConfig{.protocol = setup.protocol,
                                                                           .entropy = parts.entropy,
                                                                           .identification = nullptr,
                                                                           .transports = {},
                                                                           .addresses = {}})),
        server_(std::make_shared<remote::Server>(remote::ServerConfig{.service = placeholder_,
                                                                      .protocol = setup.protocol,
                                                                      .sealer = nullptr,
                                                                      .entropy = parts.entropy,
                                                                      .authenticator = nullptr,
                                                                      .cluster = {},
                                                                      .peer = self->status().peer,
                                                                      .bootstrap = self})) {
    server_->retire();
  }
  BootstrapServer(const BootstrapServer&) = delete;
  BootstrapServer& operator=(const BootstrapServer&) = delete;
  ~BootstrapServer() {
    try {
      server_->abandon();
      placeholder_->shut();
    } catch (const std::bad_alloc&) {
      // The listeners have stopped, and the connections end with their transports.
    }
  }

  remote::Server& server() const noexcept { return *server_; }

 private:
  const std::shared_ptr<remote::Client> placeholder_;
  const std::shared_ptr<remote::Server> server_;
};

/// An instance with a wrong address must not be added, nor replace the member that really has it. So it first
/// logs in at that address, under a random cluster id that only its own listener has.
Result<void> confirm_own_address(const PeerSetup& setup, const NodeDependencies& parts, PeerId self,
                                 SteadyTime deadline) {
  ClusterId cluster;
  parts.entropy->fill(cluster.bytes);
  const port::Server listening{PeerId(1), setup.options.address};
  const port::Server dialling{PeerId(2), setup.options.address};
  const BootstrapServer listener(
      setup, parts,
      provisional_peer(setup.provisional_rules(cluster, listening.id), {dialling}, {.peer = self}));
  if (auto started = setup.listen(listener.server()); !started) return started;
  auto dialler = provisional_peer(setup.provisional_rules(cluster, dialling.id), {listening}, {.peer = self});
  return remote::reach_own_address(discovery_config(setup, parts, std::move(dialler)), deadline);
}

}  // namespace

bool PeerSetup::is_listed() const { return std::ranges::contains(options.peers, options.address); }

remote::PeerRules PeerSetup::rules(ClusterId cluster, PeerId self) const {
  return {.cluster = cluster,
          .self = self,
          .uid = ::geteuid(),
          .key = key,
          .credentials = credentials,
          .insecure = options.insecure,
          .auto_join = options.auto_join,
          .second_key = second_key};
}

remote::PeerRules PeerSetup::provisional_rules(ClusterId cluster, PeerId self) const {
  remote::PeerRules out = rules(cluster, self);
  out.ids_are_provisional = true;
  return out;
}

Result<void> PeerSetup::listen(remote::Server& server) const {
  std::vector<std::string> places{options.listen.empty() ? options.address : options.listen};
  const auto local = options.local_addresses.find(options.address);
  if (local != options.local_addresses.end()) places.push_back(local->second);
  for (const std::string& place : places) {
    const auto transport = remote::transport_for(transports, place);
    if (transport == nullptr)
      return Error(errc::invalid_argument, "cluster: " + remote::no_transport_text(place));
    if (auto at = server.listen(transport, place); !at) return std::move(at).error();
  }
  return {};
}

std::shared_ptr<const remote::BootstrapPeer> make_bootstrap_peer(const PeerSetup& setup,
                                                                 port::BootstrapStatus answer) {
  PEERQ_ASSERT(setup.is_listed());
  auto addresses = setup.options.peers;
  std::ranges::sort(addresses);
  std::vector<port::Server> places;
  PeerId own;
  for (const std::string& address : addresses) {
    places.push_back({PeerId(places.size() + 1), address, port::ServerRole::voter});
    if (address == setup.options.address) own = places.back().id;
  }
  return provisional_peer(setup.provisional_rules(bootstrap_cluster_id(addresses), own), places,
                          std::move(answer));
}

Result<port::BootstrapStatus> discover_initial_members(const PeerSetup& setup, const NodeDependencies& parts,
                                                       PeerId self, std::vector<std::string>& callers) {
  const auto peer = make_bootstrap_peer(setup, {.peer = self, .entry_version = engine::entry_version_floor});
  const BootstrapServer listener(setup, parts, peer);
  if (auto listening = setup.listen(listener.server()); !listening) return listening.error();
  parts.observer->log(LogLevel::info, "waiting for the other peers to form the cluster");
  auto formed =
      remote::bootstrap_cluster(discovery_config(setup, parts, peer),
                                deadline_after(parts.clock->steady(), setup.options.forming_timeout));
  callers = peer->callers();
  return formed;
}

Result<port::BootstrapStatus> request_join(const PeerSetup& setup, const NodeDependencies& parts, PeerId self,
                                           const std::vector<std::string>& callers,
                                           std::optional<ClusterId> cluster) {
  const ClusterOptions& options = setup.options;
  const SteadyTime deadline = deadline_after(parts.clock->steady(), options.forming_timeout);
  auto rules = setup.provisional_rules(remote::joining_cluster(), remote::provisional_id(options.address));
  if (options.auto_join) rules.joining_address = options.address;
  auto others = options.peers;
  for (const std::string& caller : callers) {
    const bool can_dial = remote::transport_for(setup.transports, caller) != nullptr;
    if (can_dial && !std::ranges::contains(others, caller)) others.push_back(caller);
  }
  std::erase(others, options.address);
  auto config = discovery_config(
      setup, parts, provisional_peer(std::move(rules), remote::provisional_members(others), {.peer = self}));
  config.lists_services = options.auto_join && !setup.is_listed();
  config.cluster = cluster;
  config.on_waiting(remote::Awaited::admission, {});
  if (options.auto_join) {
    parts.observer->log(LogLevel::info, "joining the cluster as peer " + std::to_string(self.value) + " at " +
                                            options.address +
                                            ", in place of any member that had this address");
    if (auto confirmed = confirm_own_address(setup, parts, self, deadline); !confirmed)
      return confirmed.error();
  } else {
    parts.observer->log(
        LogLevel::info,
        "waiting to join the cluster; an administrator must add this peer at " + options.address);
  }
  return remote::join_cluster(config, deadline);
}

}  // namespace peerq::detail
