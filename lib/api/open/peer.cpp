#include "api/open/peer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/storage/bootstrap_id.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/origin_file.hpp"
#include "adapters/storage/peer_file.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "api/open/bootstrap.hpp"
#include "api/open/cluster_credentials.hpp"
#include "api/open/peer_checks.hpp"
#include "call/guard/exception_guard.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/port/transport.hpp"
#include "remote/peer/joining.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "remote/transport_for.hpp"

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

  Result<void> check_listen_address(const std::string& address) const override {
    return remote::transport_for(transports_, address)->check_listen_address(address);
  }

  Result<void> check_own_certificate(const std::string& address, port::CertificateRole role) override {
    return remote::transport_for(transports_, address)->check_own_certificate(address, role);
  }

  void look_up_records(const std::string& address, const std::weak_ptr<const void>& owner,
                       OnRecordsFound done) override {
    const std::string& to = dial_address(address);
    remote::transport_for(transports_, to)->look_up_records(to, owner, std::move(done));
  }

  Result<void> cover_own_address(const std::string& address) override {
    return remote::transport_for(transports_, address)->cover_own_address(address);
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
constexpr std::size_t auto_join_peers_min = 3;

Error invalid(std::string detail) { return {errc::invalid_argument, "cluster: " + std::move(detail)}; }

Error invalid_cluster_option(std::string_view option, std::string detail) {
  return invalid(engine::about_option(option, {errc::invalid_argument, std::move(detail)}).detail);
}

/// `address` is the value of `option`, or one of its values.
Error check_cluster_address(const PeerSetup& setup, std::string_view option, const std::string& address) {
  const ClusterOptions& options = setup.options;
  if (address.contains('\0')) return invalid_cluster_option(option, "an address contains a NUL character");
  if (remote::transport_for(setup.transports, address) == nullptr)
    return invalid_cluster_option(option, remote::no_transport_text(address));
  if (address.starts_with("tcp://") && options.key_file.empty() && !options.insecure) {
    return {errc::config_insecure,
            fmt::format("cluster: `{}`: {} needs a `cluster.key_file` to authenticate the peers; "
                        "set one, or use tls://",
                        option, address)};
  }
  if (address.starts_with("tls://") && options.transports.empty() && options.tls.authority_file.empty()) {
    return invalid_cluster_option(
        option, address +
                    " needs `authority_file`, the authority that signs the peers' certificates, "
                    "or else a `credentials_file`");
  }
  return {};
}

/// A credentials file always needs `auto_join`, so a single node must be able to become the first peer with
/// it. These options never start a cluster from an empty directory.
bool converts_with_credentials(const ClusterOptions& options) {
  return !options.credentials_file.empty() && options.peers.size() == 1 &&
         options.peers.front() == options.address;
}

Error too_few_auto_join_peers(const ClusterOptions& options) {
  return invalid(fmt::format(
      "`auto_join` needs at least {} addresses in `peers`, not {}, so that a lost directory cannot start a "
      "second cluster",
      auto_join_peers_min, options.peers.size()));
}

Error check_auto_join(const ClusterOptions& options) {
  if (!options.auto_join) return {};
  if (options.key_file.empty())
    return {errc::config_insecure,
            "cluster: `auto_join` needs a `cluster.key_file` or a `credentials_file`, "
            "which proves that an instance is a peer"};
  // An instance that does not list itself never forms a cluster.
  if (!std::ranges::contains(options.peers, options.address)) return {};
  if (options.peers.size() >= auto_join_peers_min || converts_with_credentials(options)) return {};
  return too_few_auto_join_peers(options);
}

/// Where a member asks for the others when it has lost them.
std::vector<std::string> service_addresses(const ClusterOptions& options) {
  if (!options.auto_join) return {};
  std::vector<std::string> addresses = options.peers;
  std::erase(addresses, options.address);
  return addresses;
}

/// Returns the index of a membership that has included this peer, or 0 if none is known. A new peer may have
/// replicated only memberships from before its time. Any other was a member until the one that lacks it.
LogIndex last_inclusion(const LogMembers& members, PeerId self, bool is_new) {
  if (std::ranges::contains(members.peers, self, &port::Server::id)) return members.index;
  if (is_new || members.is_empty || members.index == LogIndex()) return {};
  return LogIndex(members.index.value - 1);
}

std::string hex_of_cluster(const ClusterId& cluster) { return to_hex(as_text(cluster.bytes)); }

/// Only a peer with a cluster key has the file, because nothing else proves that a caller is a rival.
Result<void> store_origin(const PeerSetup& setup, const std::string& directory,
                          const storage::OriginFile& origin) {
  return setup.key == nullptr ? Result<void>() : storage::write_origin_file(directory, origin);
}

Result<storage::OriginFile> load_origin(const PeerSetup& setup, const std::string& directory) {
  if (setup.key == nullptr) return storage::OriginFile();
  return storage::read_origin_file(directory);
}

/// Gives `known` the stored founders, and this peer if it is one. Returns nothing without `auto_join`,
/// because an empty founder could then not join its caller.
std::optional<remote::FounderCallsConfig> set_up_founder_calls(const PeerSetup& setup,
                                                               const port::Identity& identity,
                                                               const std::string& directory,
                                                               const storage::OriginFile& origin,
                                                               remote::KnownPeers& known) {
  if (!setup.options.auto_join) return std::nullopt;
  for (const std::string& address : origin.founders) known.note_founder(address);
  const std::size_t saved_count = known.founders().size();
  if (setup.is_listed()) known.note_founder(setup.options.address);
  auto save = [held = storage::HeldDirectory(directory), origin](const std::vector<std::string>& founders) {
    const auto path = held.locate();
    if (!path) return Result<void>(path.error());
    return storage::write_origin_file(*path, {origin.formed, origin.callers, founders});
  };
  return remote::FounderCallsConfig{.address = setup.options.address,
                                    .lineage = remote::lineage_of(identity),
                                    .saved_count = saved_count,
                                    .save = std::move(save)};
}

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
    out.index = record.index;
  }
  return out;
}

Result<std::shared_ptr<node::PeerRecord>> open_peer_record(const std::string& directory) {
  const auto stored = storage::read_peer_file(directory);
  if (!stored) return stored.error();
  const auto write = [held = storage::HeldDirectory(directory)](const node::PeerRecord::Contents& contents) {
    const auto path = held.locate();
    if (!path) return Result<void>(path.error());
    return storage::write_peer_file(*path, {contents.cluster_version, contents.is_new});
  };
  return std::make_shared<node::PeerRecord>(
      node::PeerRecord::Contents{stored->cluster_version, stored->is_new}, write);
}

struct PeerOpening::Joined {
  port::Identity identity;
  bool has_formed_cluster = false;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<remote::KnownPeers> known = std::make_shared<remote::KnownPeers>();
  std::shared_ptr<const remote::PeerAuthenticator> authenticator;
  std::shared_ptr<const remote::BootstrapPeer> bootstrap;
  std::shared_ptr<const remote::JoinConfig> joining;
  std::shared_ptr<PeerConnections> connections;
};

Result<PeerOpening> PeerOpening::begin(const ClusterOptions& options) {
  PeerOpening out(options);
  if (Error error = out.set_up(); error != errc::ok) return error;
  return out;
}

Error PeerOpening::set_up() {
  if (Error error = apply_credentials_file(setup_.options); error != errc::ok) return error;
  const ClusterOptions& options = setup_.options;
  setup_.transports = options.transports;
  if (setup_.transports.empty()) {
    const bool plain = options.plain_tcp || options.insecure;
    setup_.transports = options.make_transports({.tls = options.tls, .insecure = plain}, options.shm);
  }
  if (Error error = check(); error != errc::ok) return error;
  if (!options.credentials_file.empty()) {
    const auto transport = remote::transport_for(setup_.transports, options.address);
    if (Error error = certify_own_address(options, *transport); error != errc::ok) return error;
  }
  if (!options.local_addresses.empty()) {
    setup_.transports = {
        std::make_shared<LocalTransport>(std::move(setup_.transports), options.local_addresses)};
  }
  if (!options.key_file.empty()) {
    auto key = security::read_key_file(options.key_file);
    if (!key) return engine::about_option("cluster.key_file", key.error());
    setup_.key = std::move(*key);
  }
  if (!options.second_key_file.empty()) {
    if (options.key_file.empty())
      return invalid("a peer with a `second_key_file` also needs a `cluster.key_file`");
    const auto key = security::read_key_file(options.second_key_file);
    if (!key) return engine::about_option("second_key_file", key.error());
    setup_.second_key = (*key)->public_key();
  }
  setup_.credentials = security::make_credentials();
  setup_.protocol = wire::make_protocol_codec();
  return {};
}

Error PeerOpening::check() const {
  const ClusterOptions& options = setup_.options;
  if (options.address.empty())
    return invalid("`address` is empty; set it to the address at which the other peers reach this one");
  if (options.peers.empty()) return invalid("`peers` is empty; list the initial or existing members");
  auto in_order = options.peers;
  std::ranges::sort(in_order);
  const auto twice = std::adjacent_find(in_order.begin(), in_order.end());
  if (twice != in_order.end()) return invalid("`peers` lists " + *twice + " twice");
  for (const std::string& peer : in_order) {
    if (Error error = check_cluster_address(setup_, "peers", peer); error != errc::ok) return error;
  }
  if (Error error = check_cluster_address(setup_, "address", options.address); error != errc::ok)
    return error;
  for (const auto& [address, local] : options.local_addresses) {
    if (Error error = check_cluster_address(setup_, "local_addresses", local); error != errc::ok)
      return error;
  }
  if (options.election_timeout < election_timeout_min || options.election_timeout > election_timeout_max)
    return engine::out_of_range("`election_timeout`", options.election_timeout, election_timeout_min,
                                election_timeout_max);
  if (const Error error = engine::validate_peer_zone(options.zone); error != errc::ok)
    return engine::about_option("zone", error);
  return check_auto_join(options);
}

/// Checked here because the other peers would reject this one without giving a reason.
Result<void> PeerOpening::check_certificate(PeerId self) const {
  std::vector<std::string> addresses = setup_.options.peers;
  addresses.push_back(setup_.options.address);
  for (const std::string& address : addresses) {
    const auto shown = remote::transport_for(setup_.transports, address)->own_identity(address);
    if (!shown) return shown.error();
    const auto kind = setup_.rules({}, self).certificates();
    Error error = remote::check_certified_id(*shown, self, kind);
    if (error.code == errc::ok) error = remote::check_certified_host(*shown, setup_.options.address, kind);
    if (error.code == errc::ok) continue;
    if (kind == remote::PeerCertificates::shared)
      return invalid_cluster_option("certificate_file", error.detail);
    return invalid_cluster_option("data_dir",
                                  fmt::format("this directory is peer {}, but {}; it needs a certificate for "
                                              "the host of its address, with the alternative name URI:{}",
                                              self.value, error.detail, remote::uri_of(self)));
  }
  return {};
}

Result<void> PeerOpening::bootstrap(const NodeDependencies& parts, port::StoreOptions& store) {
  if (storage::is_data_directory(store.directory)) return check_restarted_peer(setup_, *parts.observer);
  auto id = storage::bootstrap_id(store.directory, *parts.entropy);
  if (!id) return id.error();
  if (auto certified = check_certificate(*id); !certified) return certified;
  if (auto usable = check_new_peer(setup_, parts); !usable) return usable;
  std::vector<std::string> callers;
  if (setup_.is_listed()) {
    if (converts_with_credentials(setup_.options)) return too_few_auto_join_peers(setup_.options);
    const auto formed = discover_initial_members(setup_, parts, *id, callers);
    if (formed) {
      if (!replication::is_valid_configuration(formed->members))
        return Error(errc::frame_invalid,
                     "cluster: a peer reported an initial member with an invalid or repeated id or address");
      store.identity = formed->identity;
      store.identity->peer = *id;
      store.initial_configuration = replication::encode_configuration(formed->members);
      const storage::OriginFile origin{.formed = hex_of_cluster(store.identity->cluster)};
      if (auto stored = store_origin(setup_, store.directory, origin); !stored) return stored;
      return storage::write_peer_file(store.directory, {.cluster_version = formed->entry_version});
    }
    if (!setup_.options.auto_join || formed.error() != errc::peer_rejected) return formed.error();
    // The id may be that of an initial member, which nobody can confirm any more. Such an id cannot join.
    storage::remove_bootstrap_id(store.directory);
    id = storage::bootstrap_id(store.directory, *parts.entropy);
    if (!id) return id.error();
  }
  auto admitted = request_join(setup_, parts, *id, callers);
  if (!admitted) return std::move(admitted).error();
  // After a restart before the first log entry has arrived, this peer must ask for admission again.
  if (auto stored = store_origin(setup_, store.directory, {.callers = callers}); !stored) return stored;
  store.identity = admitted->identity;
  store.identity->peer = *id;
  store.initial_configuration =
      replication::encode_configuration({{*id, std::string(joining_address), port::ServerRole::standby}});
  join_reply_ = std::move(*admitted);
  return storage::write_peer_file(store.directory,
                                  {.cluster_version = join_reply_->entry_version, .is_new = true});
}

Result<void> PeerOpening::prepare(port::Store& store) const {
  if (auto certified = check_certificate(store.identity().peer); !certified) return certified;
  const auto members = members_of(store.log());
  if (!members) return members.error();
  // A joining peer may have replicated only the part of the log in which the first peer was the only member.
  if (members->peers.empty() || members->peers.front().id != store.identity().peer) return {};
  if (members->is_restored()) {
    return invalid_cluster_option("data_dir",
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
  if (setup_.options.peers.size() != 1 || !setup_.is_listed()) {
    return invalid_cluster_option(
        "data_dir",
        "this directory holds the queues of a single node, so it can only be the first peer of a "
        "new cluster; list only its own address in `peers`, and add the others afterwards");
  }
  return bootstrap_cluster(store, setup_.options.address);
}

Result<void> PeerOpening::join(NodeDependencies& parts, const std::string& directory) {
  joined_ = std::make_shared<Joined>();
  Joined& joined = *joined_;
  joined.identity = parts.store->identity();
  joined.entropy = parts.entropy;
  auto members = members_of(parts.store->log());
  if (!members) return std::move(members).error();
  const auto origin = load_origin(setup_, directory);
  if (!origin) return origin.error();
  joined.has_formed_cluster = origin->formed == hex_of_cluster(joined.identity.cluster);
  if (members->is_empty && !join_reply_) {
    auto join_reply =
        request_join(setup_, parts, joined.identity.peer, origin->callers, joined.identity.cluster);
    if (!join_reply) return std::move(join_reply).error();
    join_reply_ = std::move(*join_reply);
  }
  if (join_reply_) joined.known->set_reported(join_reply_->peer, join_reply_->members);
  joined.known->note_included(last_inclusion(*members, joined.identity.peer, parts.peer_record->is_new()));
  for (const auto& member : members->peers) {
    if (member.id == joined.identity.peer && member.address != setup_.options.address)
      return invalid_cluster_option("data_dir", "this directory belongs to the peer at " + member.address +
                                                    ", but the configured address is " +
                                                    setup_.options.address);
  }
  // Answer even if the log no longer names the initial members: those that find no cluster would bootstrap a
  // second one.
  port::BootstrapStatus answer{.peer = joined.identity.peer,
                               .identity = joined.identity,
                               .members = std::move(members->initial_members),
                               .entry_version = parts.peer_record->cluster_version()};
  if (setup_.is_listed()) joined.bootstrap = make_bootstrap_peer(setup_, std::move(answer));
  auto joining_peers = std::make_shared<remote::KnownPeers>();
  joined.joining = std::make_shared<remote::JoinConfig>(remote::JoinConfig{
      .authenticator = std::make_shared<remote::PeerAuthenticator>(
          setup_.provisional_rules(remote::joining_cluster(), remote::provisional_id(setup_.options.address)),
          joining_peers),
      .identity = joined.identity,
      .record = parts.peer_record});
  joined.authenticator = std::make_shared<remote::PeerAuthenticator>(
      setup_.rules(joined.identity.cluster, joined.identity.peer), joined.known);
  auto founder_calls = set_up_founder_calls(setup_, joined.identity, directory, *origin, *joined.known);
  const auto links = std::make_shared<remote::PeerLinks>(
      remote::PeerLinksConfig{.link = {.clock = parts.clock,
                                       .entropy = parts.entropy,
                                       .observer = parts.observer,
                                       .protocol = setup_.protocol,
                                       .authenticator = joined.authenticator,
                                       .election_timeout = setup_.options.election_timeout},
                              .executor = parts.executor,
                              .transports = setup_.transports,
                              .joining_peers = std::move(joining_peers),
                              .service_addresses = service_addresses(setup_.options),
                              .founder_calls = std::move(founder_calls)});
  parts.network = links;
  parts.election_timeout = setup_.options.election_timeout;
  parts.zone = setup_.options.zone;
  parts.listed_peers = setup_.options.peers;
  parts.lists_itself = setup_.is_listed();
  parts.forwarding = forwarding(parts);
  parts.connections = joined.connections =
      std::make_shared<PeerConnections>(joined.known, links, setup_.transports, setup_.options.address);
  return {};
}

routing::Forwarding PeerOpening::forwarding(const NodeDependencies& parts) const {
  const remote::ClientConfig common{
      .protocol = setup_.protocol,
      .entropy = parts.entropy,
      .identification = remote::make_peer_identification(joined_->authenticator),
      .forwards = true,
      .transports = setup_.transports,
      .addresses = {},
      .max_waiting_bytes = parts.max_waiting_bytes,
      .known_peers = joined_->known};
  auto make_client = [common, waiting = parts.budgets.waiting_bytes](const node::Environment& environment,
                                                                     ShardId shard, PeerId home) {
    remote::ClientConfig config = common;
    if (home != PeerId()) {
      config.uses_session = false;
      config.known_peers = nullptr;  // A new connection would leave the outcome of its changes unknown.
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
  const bool trusts_all = setup_.options.insecure && setup_.key == nullptr;
  auto clients = make_client_authenticator(service, trusts_all, std::move(authenticator));
  if (!setup_.options.credentials_file.empty())
    clients =
        with_credentials_login(std::move(clients), setup_.key->public_key(), service->environment().observer);
  auto server = std::make_shared<remote::Server>(
      remote::ServerConfig{.service = service,
                           .protocol = setup_.protocol,
                           .sealer = security::make_receipt_sealer(identity.receipt_key),
                           .entropy = joined.entropy,
                           .authenticator = std::move(clients),
                           .cluster = identity.cluster,
                           .peer = identity.peer,
                           .peers = joined.authenticator,
                           .peer_listener = std::dynamic_pointer_cast<port::PeerListener>(service),
                           .bootstrap = joined.bootstrap,
                           .joining = joined.joining,
                           .has_formed_cluster = joined.has_formed_cluster});
  joined.connections->attach(server);
  return setup_.listen(*server);
}

}  // namespace peerq::detail
