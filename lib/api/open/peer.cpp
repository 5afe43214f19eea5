#include "api/open/peer.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/deadline.hpp"
#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "api/open/bootstrap.hpp"
#include "call/guard/exception_guard.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/port/transport.hpp"
#include "remote/peer/joining.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "remote/transport_for.hpp"
#include "replication/configuration.hpp"
#include "security/body_digest.hpp"
#include "security/credentials.hpp"
#include "security/login_key.hpp"
#include "security/receipt_sealer.hpp"
#include "storage/bootstrap_id.hpp"
#include "wire/codec.hpp"
#include "wire/protocol.hpp"

namespace peerq::detail {

/// Combines the transports of a peer into one, which dials peers on this machine at their local addresses.
/// Callers must check an address with `has_scheme` before they pass it. **Thread** any.
class LocalTransport final : public port::Transport {
 public:
  /// `transports` must cover every address in `local_addresses` (see `ClusterOptions`).
  LocalTransport(std::vector<std::shared_ptr<port::Transport>> transports,
                 std::map<std::string, std::string> local_addresses) noexcept
      : transports_(std::move(transports)), local_addresses_(std::move(local_addresses)) {}

  bool has_scheme(std::string_view scheme) const noexcept override {
    return remote::transport_for(transports_, scheme) != nullptr;
  }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return remote::transport_for(transports_, address)->listen(address, options, std::move(acceptor));
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    const std::string& to = dial_address(address);
    return remote::transport_for(transports_, to)->dial(to, options, std::move(handler));
  }

  Result<port::PeerIdentity> own_identity(const std::string& address) override {
    return remote::transport_for(transports_, address)->own_identity(address);
  }

  Result<void> check_peer_address(const std::string& address) const override {
    const std::string& to = dial_address(address);
    return remote::transport_for(transports_, to)->check_peer_address(to);
  }

 private:
  const std::string& dial_address(const std::string& address) const {
    const auto local = local_addresses_.find(address);
    return local == local_addresses_.end() ? address : local->second;
  }

  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::map<std::string, std::string> local_addresses_;
};

namespace {

constexpr Milliseconds election_timeout_min{250};
constexpr Milliseconds election_timeout_max{60'000};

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

std::vector<std::string> sorted(std::vector<std::string> addresses) {
  std::sort(addresses.begin(), addresses.end());
  return addresses;
}

Error invalid(std::string detail) { return {errc::invalid_argument, "cluster: " + std::move(detail)}; }

}  // namespace

Result<LogMembers> members_of(port::Log& log) {
  auto state = log.state(catalog_shard);
  if (!state) return std::move(state).error();
  auto found = replication::configurations_in(log, catalog_shard, *state);
  if (!found) return std::move(found).error();
  LogMembers out{.peers = {},
                 .initial_members = {},
                 .is_empty = state->last == LogIndex(0),
                 .damage = std::move(found->damage)};
  for (const port::LogRecord& record : found->records) {
    auto decoded = replication::decode_configuration(record.body.bytes());
    if (!decoded) return std::move(decoded).error();
    if (record.index == LogIndex(1)) out.initial_members = *decoded;
    out.peers = std::move(*decoded);
  }
  return out;
}

struct PeerOpening::Joined {
  port::Identity identity;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<remote::KnownPeers> known = std::make_shared<remote::KnownPeers>();
  std::shared_ptr<const remote::PeerAuthenticator> authenticator;
  std::shared_ptr<const remote::BootstrapPeer> bootstrap;
  std::shared_ptr<const remote::JoinConfig> joining;
  std::shared_ptr<PeerConnections> connections;
};

Result<PeerOpening> PeerOpening::begin(const ClusterOptions& options) {
  PeerOpening out(options);
  out.transports_ = options.transports;
  if (out.transports_.empty()) {
    const bool plain = options.plain_tcp || options.insecure;
    out.transports_ = options.make_transports({.tls = options.tls, .insecure = plain}, options.shm);
  }
  if (Error error = out.check(); error.code != errc::ok) return error;
  if (!options.local_addresses.empty()) {
    out.transports_ = {std::make_shared<LocalTransport>(std::move(out.transports_), options.local_addresses)};
  }
  if (!options.key_file.empty()) {
    auto key = security::read_key_file(options.key_file);
    if (!key) return std::move(key).error();
    out.key_ = std::move(*key);
  }
  out.credentials_ = security::make_credentials();
  out.protocol_ = wire::make_protocol_codec();
  return out;
}

Error PeerOpening::check() const {
  const auto& peers = options_.peers;
  if (options_.address.empty())
    return invalid("address is empty; set it to the address at which the other peers reach this one");
  if (peers.empty()) return invalid("peers is empty; list the initial or existing members");
  auto in_order = sorted(peers);
  const auto twice = std::adjacent_find(in_order.begin(), in_order.end());
  if (twice != in_order.end()) return invalid("peers lists " + *twice + " twice");
  if (joins()) in_order.push_back(options_.address);
  for (const auto& [address, local] : options_.local_addresses) in_order.push_back(local);
  for (const std::string& address : in_order) {
    if (remote::transport_for(transports_, address) == nullptr)
      return invalid(remote::no_transport_text(address));
    const bool is_open = address.starts_with("tcp://") && options_.key_file.empty() && !options_.insecure;
    if (is_open)
      return {errc::config_insecure,
              "cluster: tcp:// needs a key_file to authenticate the peers; set one, or use tls://"};
    if (address.starts_with("tls://") && options_.transports.empty() && options_.tls.authority_file.empty())
      return invalid(
          "tls:// needs tls.authority_file (--client-ca-file), "
          "the authority that signs the peers' certificates");
  }
  if (options_.election_timeout < election_timeout_min || options_.election_timeout > election_timeout_max)
    return engine::out_of_range("election_timeout", options_.election_timeout, election_timeout_min,
                                election_timeout_max);
  return {};
}

/// Checked here because the other peers would reject this one without giving a reason.
Result<void> PeerOpening::check_certificate(PeerId self) const {
  std::vector<std::string> addresses = options_.peers;
  addresses.push_back(options_.address);
  for (const std::string& address : addresses) {
    const auto shown = remote::transport_for(transports_, address)->own_identity(address);
    if (!shown) return shown.error();
    Error error = remote::check_certified_id(*shown, self);
    if (error.code == errc::ok) error = remote::check_certified_host(*shown, options_.address);
    if (error.code == errc::ok) continue;
    return invalid(
        fmt::format("this directory is peer {}, but {}; it needs a certificate for "
                    "the host of its address, with the alternative name URI:{}",
                    self.value, error.detail, remote::uri_of(self)));
  }
  return {};
}

bool PeerOpening::joins() const {
  const auto& peers = options_.peers;
  return std::find(peers.begin(), peers.end(), options_.address) == peers.end();
}

Result<void> PeerOpening::listen(remote::Server& server) const {
  std::vector<std::string> places{options_.listen.empty() ? options_.address : options_.listen};
  const auto local = options_.local_addresses.find(options_.address);
  if (local != options_.local_addresses.end()) places.push_back(local->second);
  for (const std::string& place : places) {
    const auto transport = remote::transport_for(transports_, place);
    if (transport == nullptr) return invalid(remote::no_transport_text(place));
    if (auto at = server.listen(transport, place); !at) return std::move(at).error();
  }
  return {};
}

remote::PeerRules PeerOpening::rules(ClusterId cluster, PeerId self) const {
  return {.cluster = cluster,
          .self = self,
          .uid = ::geteuid(),
          .key = key_,
          .credentials = credentials_,
          .insecure = options_.insecure};
}

remote::PeerRules PeerOpening::bootstrap_rules(ClusterId cluster, PeerId place) const {
  remote::PeerRules out = rules(cluster, place);
  out.ids_are_provisional = true;
  return out;
}

std::shared_ptr<const remote::BootstrapPeer> PeerOpening::make_bootstrap_peer(
    port::BootstrapStatus answer) const {
  const auto addresses = sorted(options_.peers);
  std::vector<port::Server> places;
  PeerId own;
  for (const std::string& address : addresses) {
    places.push_back({PeerId(places.size() + 1), address, port::ServerRole::voter});
    if (address == options_.address) own = places.back().id;
  }
  auto known = std::make_shared<remote::KnownPeers>();
  known->set_committed(places);
  auto authenticator = std::make_shared<remote::PeerAuthenticator>(
      bootstrap_rules(bootstrap_cluster_id(addresses), own), std::move(known));
  return std::make_shared<remote::BootstrapPeer>(std::move(authenticator), std::move(answer));
}

remote::BootstrapConfig PeerOpening::bootstrap_config(
    const NodeDependencies& parts, std::shared_ptr<const remote::BootstrapPeer> bootstrap_peer) const {
  return {.clock = parts.clock,
          .executor = parts.executor,
          .entropy = parts.entropy,
          .protocol = protocol_,
          .transports = transports_,
          .self = std::move(bootstrap_peer)};
}

/// Listens meanwhile, but answers only the other initial members.
Result<port::BootstrapStatus> PeerOpening::discover_initial_members(const NodeDependencies& parts,
                                                                    PeerId self) const {
  const auto bootstrap_peer = make_bootstrap_peer({.peer = self});
  const auto placeholder = std::make_shared<remote::Client>(node::Environment{.clock = parts.clock,
                                                                              .executor = parts.executor,
                                                                              .codec = wire::make_codec(),
                                                                              .digest = nullptr,
                                                                              .calendar = nullptr,
                                                                              .observer = parts.observer},
                                                            remote::ClientConfig{.protocol = protocol_,
                                                                                 .entropy = parts.entropy,
                                                                                 .identification = nullptr,
                                                                                 .transports = {},
                                                                                 .addresses = {}});
  const auto server = std::make_shared<remote::Server>(remote::ServerConfig{.service = placeholder,
                                                                            .protocol = protocol_,
                                                                            .sealer = nullptr,
                                                                            .entropy = parts.entropy,
                                                                            .authenticator = nullptr,
                                                                            .cluster = {},
                                                                            .peer = self,
                                                                            .bootstrap = bootstrap_peer});
  server->retire();
  auto founding = [&]() -> Result<port::BootstrapStatus> {
    if (auto listening = listen(*server); !listening) return listening.error();
    parts.observer->log(LogLevel::info, "waiting for the other peers to form the cluster");
    return remote::bootstrap_cluster(bootstrap_config(parts, bootstrap_peer),
                                     deadline_after(parts.clock->steady(), options_.forming_timeout));
  }();
  server->abandon();
  placeholder->shut();
  return founding;
}

/// Asks an existing cluster for admission, and waits until this peer has been added.
Result<port::BootstrapStatus> PeerOpening::request_join(const NodeDependencies& parts, PeerId self) const {
  auto known = std::make_shared<remote::KnownPeers>();
  known->set_committed(remote::provisional_members(options_.peers));
  auto authenticator = std::make_shared<remote::PeerAuthenticator>(
      bootstrap_rules(remote::joining_cluster(), remote::provisional_id(options_.address)), std::move(known));
  parts.observer->log(LogLevel::info, "waiting to join the cluster; an administrator must add this peer at " +
                                          options_.address);
  return remote::join_cluster(
      bootstrap_config(parts, std::make_shared<remote::BootstrapPeer>(std::move(authenticator),
                                                                      port::BootstrapStatus{.peer = self})),
      deadline_after(parts.clock->steady(), options_.forming_timeout));
}

Result<void> PeerOpening::bootstrap(const NodeDependencies& parts, port::StoreOptions& store) {
  if (storage::is_data_directory(store.directory)) return {};
  const auto id = storage::bootstrap_id(store.directory, *parts.entropy);
  if (!id) return id.error();
  if (auto certified = check_certificate(*id); !certified) return certified;
  auto founding = joins() ? request_join(parts, *id) : discover_initial_members(parts, *id);
  if (!founding) return std::move(founding).error();
  store.identity = founding->identity;
  store.identity->peer = *id;
  if (joins()) {
    store.initial_configuration =
        replication::encode_configuration({{*id, std::string(joining_address), port::ServerRole::standby}});
    join_reply_ = std::move(*founding);
  } else {
    store.initial_configuration = replication::encode_configuration(founding->members);
  }
  return {};
}

Result<void> PeerOpening::prepare(port::Store& store) const {
  if (auto certified = check_certificate(store.identity().peer); !certified) return certified;
  const auto members = members_of(store.log());
  if (!members) return members.error();
  // A joining peer may have replicated only the part of the log in which the first peer was the only member.
  if (members->peers.empty() || members->peers.front().id != store.identity().peer) return {};
  if (members->is_restored()) {
    return invalid(
        "this directory was restored from a peer's backup and cannot rejoin "
        "its cluster. If the cluster still exists, replace the peer with an "
        "empty one. If it is lost, `peerq cluster recover` "
        "(recover_from_lost_majority) starts a new cluster from this directory");
  }
  if (!members->is_joining() && !members->is_standalone()) return {};
  for (const Error& damage : {members->damage, store.catalog().damage(), store.queues(data_shard).damage()}) {
    if (damage.code != errc::ok) return damage;
  }
  if (members->is_joining()) return clear_initial_log(store.log());
  if (options_.peers.size() != 1 || joins()) {
    return invalid(
        "this directory holds the queues of a single node, so it can only be the first peer of a "
        "new cluster; list only its own address in peers, and add the others afterwards");
  }
  return bootstrap_cluster(store, options_.address);
}

Result<void> PeerOpening::join(NodeDependencies& parts) {
  joined_ = std::make_shared<Joined>();
  Joined& joined = *joined_;
  joined.identity = parts.store->identity();
  joined.entropy = parts.entropy;
  auto members = members_of(parts.store->log());
  if (!members) return std::move(members).error();
  if (members->is_empty && !join_reply_) {
    auto join_reply = request_join(parts, joined.identity.peer);
    if (!join_reply) return std::move(join_reply).error();
    join_reply_ = std::move(*join_reply);
  }
  if (join_reply_) joined.known->set_reported(join_reply_->peer, join_reply_->members);
  for (const auto& member : members->peers) {
    if (member.id == joined.identity.peer && member.address != options_.address)
      return invalid("this directory belongs to the peer at " + member.address +
                     ", but the configured address is " + options_.address);
  }
  // Answer even if the log no longer names the initial members: those that find no cluster would bootstrap a
  // second one.
  port::BootstrapStatus answer{.peer = joined.identity.peer,
                               .identity = joined.identity,
                               .members = std::move(members->initial_members)};
  if (!joins()) joined.bootstrap = make_bootstrap_peer(std::move(answer));
  auto joining_peers = std::make_shared<remote::KnownPeers>();
  joined.joining = std::make_shared<remote::JoinConfig>(remote::JoinConfig{
      .authenticator = std::make_shared<remote::PeerAuthenticator>(
          bootstrap_rules(remote::joining_cluster(), remote::provisional_id(options_.address)),
          joining_peers),
      .identity = joined.identity});
  joined.authenticator = std::make_shared<remote::PeerAuthenticator>(
      rules(joined.identity.cluster, joined.identity.peer), joined.known);
  const auto links = std::make_shared<remote::PeerLinks>(
      remote::PeerLinksConfig{.link = {.clock = parts.clock,
                                       .entropy = parts.entropy,
                                       .observer = parts.observer,
                                       .protocol = protocol_,
                                       .authenticator = joined.authenticator},
                              .executor = parts.executor,
                              .transports = transports_,
                              .joining_peers = std::move(joining_peers)});
  parts.network = links;
  parts.election_timeout = options_.election_timeout;
  parts.forwarding = forwarding(parts);
  parts.connections = joined.connections =
      std::make_shared<PeerConnections>(joined.known, links, transports_);
  return {};
}

routing::Forwarding PeerOpening::forwarding(const NodeDependencies& parts) const {
  const remote::ClientConfig common{
      .protocol = protocol_,
      .entropy = parts.entropy,
      .identification = remote::make_peer_identification(joined_->authenticator),
      .forwards = true,
      .transports = transports_,
      .addresses = {},
      .max_waiting_bytes = parts.max_waiting_bytes};
  auto make_client = [common, waiting = parts.budgets.waiting_bytes](const node::Environment& environment,
                                                                     ShardId shard, PeerId home) {
    remote::ClientConfig config = common;
    if (home != PeerId()) {
      config.uses_session = false;
      config.no_quorum_detail =
          fmt::format("the queue is stored only on peer {}, which does not answer", home.value);
    } else if (engine::is_spread(shard)) {
      config.waiting_bytes = waiting;
      config.spread_shard = shard;
      config.no_quorum_detail = fmt::format(
          "shard {0} has no leader that this peer can reach; if most of its replicas are lost for good, "
          "run peerq cluster recover-shard {0}",
          shard.value);
    }
    auto client = std::make_shared<remote::Client>(environment, std::move(config));
    if (environment.guard != nullptr)
      environment.guard->on_discard(client, std::mem_fn(&remote::Client::shut));
    return client;
  };
  return {joined_->known, std::move(make_client)};
}

Result<void> PeerOpening::serve(const Node& node, std::unique_ptr<port::Authenticator> authenticator) {
  const auto& service = Access::state(node)->service();
  const Joined& joined = *joined_;
  const port::Identity& identity = joined.identity;
  const bool trusts_all = options_.insecure && key_ == nullptr;
  auto server = std::make_shared<remote::Server>(remote::ServerConfig{
      .service = service,
      .protocol = protocol_,
      .sealer = security::make_receipt_sealer(identity.receipt_key),
      .entropy = joined.entropy,
      .authenticator = make_client_authenticator(service, trusts_all, std::move(authenticator)),
      .cluster = identity.cluster,
      .peer = identity.peer,
      .peers = joined.authenticator,
      .peer_listener = std::dynamic_pointer_cast<port::PeerListener>(service),
      .bootstrap = joined.bootstrap,
      .joining = joined.joining});
  joined.connections->attach(server);
  return listen(*server);
}

}  // namespace peerq::detail
