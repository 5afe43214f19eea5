// peerq cluster: changes to the members, the leader and the shard settings of a cluster.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "peerq/detail/cluster_details.hpp"
#include "tools/peerq/commands/cluster_status.hpp"
#include "tools/peerq/commands/shard_status.hpp"
#include "tools/peerq/input/options.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct PeerRequest {
  std::string peer;
  std::string address;
  std::string directory;
  Milliseconds wait{0};
  bool learner = false;
  bool holds_shards = false;
  /// The change adds a peer to which replicas may move.
  bool rebalances = false;
  bool ends_drain = false;
  bool allow_missing_shards = false;
  /// The peers to be removed, promoted and drained, as they were before the change.
  std::optional<PeerStatus> leaver;
  std::uint64_t promoted = 0;
  std::uint64_t drained = 0;
  /// The id of `peer`; 0 if it has not joined yet.
  std::uint64_t peer_id = 0;
  /// Why the command succeeded without changing anything.
  std::string notice;
};

/// `name` is an id or an address.
std::optional<PeerStatus> find_peer(const ClusterStatus& status, const std::string& name) {
  for (const PeerStatus& peer : status.peers) {
    if (peer.address == name || (peer.id != 0 && std::to_string(peer.id) == name)) return peer;
  }
  return {};
}

/// Spells an address as the cluster stores it, so that it can be compared with those of the members.
void standardise_address(QueueService& service, std::string& address) {
  if (standard_address(address, false) == address) return;
  const ClusterStatus status = need(service.cluster_status());
  if (find_peer(status, address)) return;
  const auto uses_tls = [](const PeerStatus& peer) { return peer.address.starts_with("tls://"); };
  address = standard_address(address, std::ranges::any_of(status.peers, uses_tls));
}

/// Finds `wanted.peer` and notes its id.
PeerStatus resolve_peer(QueueService& service, PeerRequest& wanted) {
  auto peer = find_peer(need(service.cluster_status()), wanted.peer);
  if (!peer) refuse_usage("there is no peer " + wanted.peer + "; peerq cluster status lists them");
  wanted.peer_id = peer->id;
  return std::move(*peer);
}

/// True if a server answers at the address, even with a refusal.
bool answers_at(const std::string& address, Common common) {
  common.servers = {address};
  common.timeout = std::chrono::seconds(3);
  try {
    reach(common);
    return true;
  } catch (const Failure& failure) {
    return failure.error.code != errc::unreachable && failure.error.code != errc::timeout;
  }
}

/// A peer that is unreachable from here may still be heard by the cluster. The attempt to connect takes long
/// enough for a peer that has just stopped to count as silent.
bool runs_at(QueueService& service, const std::string& address, const Common& common) {
  if (answers_at(address, common)) return true;
  const auto peer = find_peer(need(service.cluster_status()), address);
  return peer && (peer->is_this || (peer->silent_for && *peer->silent_for < std::chrono::seconds(2)));
}

/// The command may be a repeat. The old peer may then be gone, and the new one may have its address.
void replace_peer(QueueService& service, PeerRequest& wanted, const Common& common) {
  const ClusterStatus status = need(service.cluster_status());
  const auto there = find_peer(status, wanted.address);
  const bool is_joining = there && there->stage != PeerStage::member && there->stage != PeerStage::damaged &&
                          there->stage != PeerStage::leaving;
  if (!find_peer(status, wanted.peer) && there && (is_joining || runs_at(service, there->address, common))) {
    wanted.notice =
        fmt::format("nothing is changed: {} is not a member, and another peer already has the address {}",
                    wanted.peer, wanted.address);
    return;
  }
  const PeerStatus old = resolve_peer(service, wanted);
  if (wanted.peer == wanted.address && old.stage != PeerStage::leaving) {
    if (old.id == 0) return;
    if (runs_at(service, old.address, common)) {
      if (is_joining) return;
      refuse_usage(fmt::format(
          "peer {} is running at {} and may be the new one already; to replace it, stop it or name its id",
          old.id, old.address));
    }
  }
  wanted.leaver = old;
  need(service.replace_peer(old.id, wanted.address));
}

/// True if no peer or replica is joining or leaving, every shard has its replicas and a leader, and the
/// status shows the requested change. The peer that was asked may learn of it a moment late.
bool is_done(const ClusterStatus& status, const PeerRequest& wanted) {
  const auto is_unsettled = [&](const ShardSummary& shard) {
    return shard.is_moving() || (wanted.drained == 0 && status.lacks_replicas(shard)) || shard.leader == 0 ||
           shard.leader == wanted.drained;
  };
  if (std::ranges::any_of(status.shards, is_unsettled)) return false;
  const auto has = [&status](const auto& is_it) {
    return std::any_of(status.peers.begin(), status.peers.end(), is_it);
  };
  const auto is_leaver = [&](const PeerStatus& peer) {
    return wanted.leaver && peer.id == wanted.leaver->id && peer.address == wanted.leaver->address;
  };
  const auto is_added = [&](const PeerStatus& peer) { return peer.address == wanted.address; };
  const auto lacks_vote = [&](const PeerStatus& peer) {
    return peer.id != 0 && peer.id == wanted.promoted && !peer.votes;
  };
  // A peer awaited at another address may never start, and does not block this change.
  const auto is_changing = [&](const PeerStatus& peer) {
    if (peer.stage == PeerStage::awaited) return peer.address == wanted.address;
    return peer.stage != PeerStage::member && peer.stage != PeerStage::damaged;
  };
  if (wanted.drained != 0)
    return has([&](const PeerStatus& peer) { return peer.serves && peer.id != wanted.drained; });
  return !has(is_changing) && !has(is_leaver) && !has(lacks_vote) &&
         (wanted.address.empty() || has(is_added));
}

/// A removed peer receives no more updates, but answers with `peer_rejected`.
bool has_left(const Error& error, const PeerRequest& wanted) {
  return error.code == errc::peer_rejected && wanted.leaver && wanted.leaver->is_this;
}

/// The progress of joining and leaving peers, the voters that block them, and unsettled shards.
std::string text_of_changes(const ClusterStatus& status) {
  constexpr Milliseconds long_silence = std::chrono::seconds(3);
  std::vector<std::string> parts;
  for (const PeerStatus& peer : status.peers) {
    if (peer.stage != PeerStage::member) {
      std::string text = fmt::format("{}: {}", peer.address, stage_text(peer));
      if (peer.lag) text += fmt::format(", {} {} behind", *peer.lag, *peer.lag == 1 ? "entry" : "entries");
      if (peer.lag_bytes) text += fmt::format(" ({} MiB)", *peer.lag_bytes >> 20);
      parts.push_back(std::move(text));
    } else if (peer.drained && peer.serves) {
      parts.push_back(peer.address + ": still the leader");
    } else if (peer.votes && peer.silent_for > long_silence) {
      parts.push_back(peer.address + " is down and may block the change: restart, remove or replace it");
    } else if (peer.drained && std::ranges::contains(status.shards, peer.id, &ShardSummary::leader)) {
      parts.push_back(peer.address + ": still leads a shard");
    }
  }
  for (std::string& move : shard_moves(status)) parts.push_back(std::move(move));
  for (const ShardSummary& shard : status.shards) {
    if (!shard.is_moving() && status.lacks_replicas(shard))
      parts.push_back(fmt::format("shard {} lacks a replica", shard.id));
  }
  if (std::string text = leaderless_text(status); !text.empty()) parts.push_back(std::move(text));
  return fmt::format("{}", fmt::join(parts, "; "));
}

/// Polls one server at a time, with a short timeout. A client with all addresses would wait long for a server
/// that is down, and would not report that another one has been removed.
class StatusWatch {
 public:
  explicit StatusWatch(Common common) : common_(std::move(common)), servers_(common_.servers) {
    constexpr Milliseconds longest = std::chrono::seconds(2);
    common_.timeout = std::min(common_.timeout.value_or(longest), longest);
  }

  Result<ClusterStatus> status() {
    Error error(errc::unreachable);
    for (std::size_t tried = 0; tried < servers_.size(); ++tried) {
      try {
        common_.servers = {servers_[at_]};
        if (!server_) server_.emplace(common_);
        return need(server_->service.cluster_status());
      } catch (const Failure& failure) {
        if (error.code != errc::peer_rejected) error = failure.error;
      }
      server_.reset();
      at_ = (at_ + 1) % servers_.size();
    }
    return error;
  }

 private:
  /// A `Reached` cannot be moved.
  struct Connected {
    explicit Connected(const Common& common) : service(reach(common)) {}
    Reached service;
  };

  Common common_;
  const std::vector<std::string> servers_;
  std::size_t at_ = 0;
  std::optional<Connected> server_;
};

/// The leader plans a few moves each second, and the status does not show whether more will follow.
/// Rebalancing counts as done after this time without one.
constexpr auto rebalancing_quiet_time = std::chrono::seconds(3);

void wait_until_done(const Common& common, const PeerRequest& wanted) {
  StatusWatch watch(common);
  using std::chrono::steady_clock;
  const auto until = steady_clock::now() + wanted.wait;
  auto quiet_at = steady_clock::now() + rebalancing_quiet_time;
  while (wanted.wait.count() > 0) {
    // There may be no answer during an election.
    const auto status = watch.status();
    if (status ? is_done(*status, wanted) : has_left(status.error(), wanted)) {
      const bool may_move = wanted.rebalances && status && !status->shards.empty();
      if (!may_move || steady_clock::now() >= std::min(quiet_at, until)) break;
      show_progress("checking for replicas to move");
    } else {
      if (!status && status.error().code == errc::peer_rejected) throw Failure{status.error()};
      const std::string text = status ? text_of_changes(*status) : "no answer";
      show_progress(text);
      if (steady_clock::now() >= until)
        throw Failure{{errc::timeout, "the change is recorded and continues, but is not done yet: " + text}};
      quiet_at = steady_clock::now() + rebalancing_quiet_time;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  end_progress();
}

CLI::App* add_change(CLI::App& cluster, const char* name, const char* what, const Common& common,
                     const std::shared_ptr<PeerRequest>& wanted,
                     std::function<void(QueueService&, PeerRequest&)> change) {
  auto* command = cluster.add_subcommand(name, what);
  command->callback([wanted, &common, change = std::move(change), name] {
    Reached service = reach(common);
    standardise_address(service, wanted->peer);
    standardise_address(service, wanted->address);
    change(service, *wanted);
    wait_until_done(common, *wanted);
    const std::string& peer = wanted->peer.empty() ? wanted->address : wanted->peer;
    Json result{{name, peer}};
    if (!wanted->notice.empty()) result["notice"] = wanted->notice;
    if (wanted->peer_id != 0) result["peer_id"] = wanted->peer_id;
    say(common, fmt::format("{}: {}", name, wanted->notice.empty() ? peer : wanted->notice), result);
  });
  return command;
}

void add_wait(CLI::App& command, const std::shared_ptr<PeerRequest>& wanted) {
  add_time(command, "--wait", wanted->wait,
           "Wait up to this long for the change to finish, and show its progress. Every "
           "shard then has a leader, and none is moving. add also waits, if time allows, "
           "until no replica has moved for 3 s, and drain until the peer leads no shard");
}

void add_peer_option(CLI::App& command, const std::shared_ptr<PeerRequest>& wanted) {
  command.add_option("peer", wanted->peer, "The peer's id or address")->required();
}

void remove_member(QueueService& service, PeerRequest& wanted, const Common& common) {
  const PeerStatus& peer = wanted.leaver.emplace(resolve_peer(service, wanted));
  if (peer.id == 0) return need(service.remove_peer(peer.address));
  confirm(common, fmt::format("Remove peer {} at {} permanently?", peer.id, peer.address));
  need(service.remove_peer(peer.id));
}

/// Records the removal of the peer that answers, which is unknown until then. A request can fail during an
/// election, while another peer leaves, or until the last voter has a successor, and is then repeated.
void request_leave(const Common& common, PeerRequest& wanted) {
  const auto until = std::chrono::steady_clock::now() + wanted.wait;
  Reached service = reach(common);
  Error obstacle = errc::no_quorum;
  bool has_warned = false;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
    const ClusterStatus status = need(service.cluster_status());
    if (status.peers.empty()) throw Failure{{errc::not_supported, "this server is not part of a cluster"}};
    if (!wanted.leaver) {
      const auto self = std::ranges::find(status.peers, true, &PeerStatus::is_this);
      if (self == status.peers.end())
        throw Failure{{errc::no_quorum, "this peer does not list itself as a member; it is still joining"}};
      confirm(common, fmt::format("Remove peer {} at {} permanently?", self->id, self->address));
      wanted.leaver = *self;
    }
    const auto listed = find_peer(status, std::to_string(wanted.leaver->id));
    if (!listed || listed->stage == PeerStage::leaving) return;
    need(detail::try_to_leave(service, listed->id, status, obstacle,
                              common.timeout.value_or(limits::timeout_default)));
    if (obstacle == errc::ok) return;
    if (std::chrono::steady_clock::now() >= until) throw Failure{obstacle};
    if (status.peers.size() == 1 && !std::exchange(has_warned, true))
      warn(common, "this peer is the last voter, and leaves only if a successor joins; keep it running");
    show_progress(obstacle.text());
  }
}

void leave(const Common& common, PeerRequest wanted) {
  if (common.servers.size() != 1 || !common.directory.empty())
    refuse_usage("cluster leave needs exactly one --server: the peer that is to leave");
  request_leave(common, wanted);
  wait_until_done(common, wanted);
  const Json result{{"leave", wanted.leaver->address}, {"peer_id", wanted.leaver->id}};
  say(common, wanted.leaver->address + " has left the cluster; stop it and delete its directory", result);
}

void add_leave(CLI::App& cluster, const Common& common) {
  const auto wanted = std::make_shared<PeerRequest>();
  wanted->wait = std::chrono::hours(1);
  auto* command = cluster.add_subcommand(
      "leave", "Remove the peer at --server permanently, and wait until its replicas have moved");
  add_time(*command, "--wait", wanted->wait, "Wait up to this long, and show the progress");
  examples(command, {"peerq --server shm:///run/peerq/socket cluster leave"});
  command->callback([wanted, &common] {
    if (wanted->wait.count() <= 0)
      refuse_usage("--wait must be more than 0; peerq cluster remove does not wait");
    leave(common, *wanted);
  });
}

void add_members(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* add = add_change(
      cluster, "add", "Add a peer. Start it before or afterwards, with --peer naming existing members",
      common, wanted, [](QueueService& service, PeerRequest& of) {
        of.rebalances = !of.learner || of.holds_shards;
        need(service.add_peer(of.address, {.votes = !of.learner, .holds_shards = of.holds_shards}));
      });
  add->add_option("address", wanted->address, "The new peer's address")->required();
  auto* learner = add->add_flag("--learner", wanted->learner,
                                "The peer replicates, but does not vote until it is promoted");
  add->add_flag("--holds-shards", wanted->holds_shards,
                "With --learner: the peer stores shards of spread queues, as every voter does")
      ->needs(learner);
  add_wait(*add, wanted);
  examples(add, {"peerq cluster add tls://d.example:7400 --wait 10m",
                 "peerq cluster add tls://f.example:7400 --learner --holds-shards"});

  auto* promote = add_change(cluster, "promote", "Make a learner a voter", common, wanted,
                             [](QueueService& service, PeerRequest& of) {
                               of.promoted = resolve_peer(service, of).id;
                               need(service.promote_peer(of.promoted));
                             });
  add_peer_option(*promote, wanted);
  add_wait(*promote, wanted);
  examples(promote, {"peerq cluster promote tls://d.example:7400"});

  auto* remove =
      add_change(cluster, "remove", "Remove a peer permanently; stop it afterwards", common, wanted,
                 [&common](QueueService& service, PeerRequest& of) { remove_member(service, of, common); });
  add_peer_option(*remove, wanted);
  add_wait(*remove, wanted);
  examples(remove, {"peerq cluster remove tls://c.example:7400 --wait 1m"});

  auto* replace = add_change(
      cluster, "replace", "Replace a peer with a new one. The old peer leaves once the new one has caught up",
      common, wanted,
      [&common](QueueService& service, PeerRequest& of) { replace_peer(service, of, common); });
  add_peer_option(*replace, wanted);
  replace->add_option("address", wanted->address, "The new peer's address, which may be the old one")
      ->required();
  add_wait(*replace, wanted);
  examples(replace, {"peerq cluster replace tls://c.example:7400 tls://d.example:7400 --wait 10m"});
}

void add_leadership(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* transfer = add_change(cluster, "transfer", "Make a peer the leader", common, wanted,
                              [](QueueService& service, PeerRequest& of) {
                                need(service.transfer_leadership(resolve_peer(service, of).id));
                              });
  add_peer_option(*transfer, wanted);
  examples(transfer, {"peerq cluster transfer tls://b.example:7400"});

  auto* drain = add_change(cluster, "drain", "Move leadership away from a peer, before maintenance", common,
                           wanted, [](QueueService& service, PeerRequest& of) {
                             const std::uint64_t peer = resolve_peer(service, of).id;
                             need(service.drain_peer(peer, !of.ends_drain));
                             if (!of.ends_drain) of.drained = peer;
                           });
  add_peer_option(*drain, wanted);
  drain->add_flag("--end", wanted->ends_drain, "End the drain, so that the peer may lead again");
  add_wait(*drain, wanted);
  examples(drain, {"peerq cluster drain tls://a.example:7400 --wait 1m",
                   "peerq cluster drain tls://a.example:7400 --end"});
}

/// The settings that were given; an empty text or 0 keeps the present value.
struct ShardChanges {
  std::string spread_by_default;
  std::string replicas;
  std::uint32_t replicas_per_peer = 0;
};

void configure_shards(const Common& common, const ShardChanges& given) {
  Reached service = reach(common);
  ShardOptions options = need(service.cluster_status()).shard_options;
  if (!given.spread_by_default.empty()) options.spread_by_default = given.spread_by_default == "true";
  if (!given.replicas.empty()) options.replicas = static_cast<std::uint32_t>(std::stoul(given.replicas));
  if (given.replicas_per_peer != 0) options.replicas_per_peer = given.replicas_per_peer;
  if (!given.spread_by_default.empty() || !given.replicas.empty() || given.replicas_per_peer != 0)
    need(service.configure_shards(options));
  print(common, settings_of(options));
}

void add_shard_settings(CLI::App& cluster, const Common& common) {
  const auto given = std::make_shared<ShardChanges>();
  auto* command = cluster.add_subcommand(
      "shards", "Show the settings for spread queues, and change those that are given");
  take_word(command->add_option("--spread-by-default", given->spread_by_default,
                                "Whether a new sync queue without --placement is spread"),
            {"true", "false"});
  take_word(command->add_option("--replicas", given->replicas, "How many peers store each shard"),
            {"3", "5"});
  take_number(
      command->add_option(
          "--replicas-per-peer", given->replicas_per_peer,
          fmt::format(
              "New queues get new shards until the peers have this many replicas on average (1 to {})",
              limits::shards_max)),
      1, limits::shards_max)
      ->default_str("");
  examples(command, {"peerq cluster shards", "peerq cluster shards --spread-by-default true --replicas 5"});
  command->callback([given, &common] { configure_shards(common, *given); });
}

void add_id(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* command =
      cluster.add_subcommand("id",
                             "Show or generate the peer id of a data directory. For tls://, the "
                             "peer's certificate needs the alternative name URI:urn:peerq:peer:ID");
  command->add_option("directory", wanted->directory, "The data directory; created if missing")->required();
  examples(command, {"peerq cluster id /var/lib/peerq"});
  command->callback([wanted, &common] {
    const std::uint64_t id = need(peer_id_of(wanted->directory));
    say(common, std::to_string(id), {{"peer", id}});
  });
}

struct CredentialsRequest {
  std::string file;
  std::vector<std::string> hosts;
  Milliseconds valid_for = CertificateOptions().valid_for;
  bool renews = false;
};

void write_credentials(const Common& common, const CredentialsRequest& wanted) {
  const auto write = wanted.renews ? renew_cluster_credentials : create_cluster_credentials;
  const auto done = need(write(wanted.file, wanted.hosts, {.valid_for = wanted.valid_for}));
  const std::string until = text_of(done.expires_at);
  Json result{{"file", wanted.file}, {"hosts", done.hosts}, {"expires_at", until}};
  if (!wanted.renews) result["public_file"] = done.public_file;
  std::vector<std::string> covered = done.hosts;
  covered.emplace_back("each peer's own address");
  say(common,
      fmt::format("{} {} for {}, valid until {}", wanted.renews ? "renewed" : "created", wanted.file,
                  fmt::join(covered, ", "), until),
      result);
  if (wanted.renews) return say(common, "copy it to every peer; they need no restart, and clients no change");
  say(common, "peers and this tool renew the certificate by themselves, in memory");
  say(common, "keep it private, and copy it to every peer, for --credentials-file");
  say(common, fmt::format("give {} to clients, for --ca-file", done.public_file));
}

void add_credentials(CLI::App& cluster, const Common& common) {
  const auto wanted = std::make_shared<CredentialsRequest>();
  auto* command = cluster.add_subcommand(
      "credentials",
      "Create the private file for --credentials-file, with which peers form an encrypted cluster and this "
      "tool administers it, and a public file for clients. It never overwrites a file");
  command->add_option("file", wanted->file, "The private file, such as cluster.pem")
      ->required()
      ->type_name("FILE");
  command
      ->add_option("host", wanted->hosts,
                   "Names, IP addresses or a wildcard in quotes that clients dial, such as a load balancer. "
                   "Each peer adds its own address by itself")
      ->default_str("");
  command->add_flag(
      "--renew", wanted->renews,
      "Replace only the certificate in an existing file. It keeps its hosts, and gains the given ones");
  add_time(*command, "--valid-for", wanted->valid_for,
           "The lifetime of the certificate, and of each renewed one");
  examples(command, {"peerq cluster credentials cluster.pem",
                     "peerq cluster credentials cluster.pem queue.example 10.0.0.3",
                     "peerq cluster credentials --renew cluster.pem '*.queue.example'"});
  command->callback([wanted, &common] { write_credentials(common, *wanted); });
}

void recover(const Common& common, const PeerRequest& wanted) {
  confirm(common, fmt::format("Start a new cluster from {}, and lose what only the other peers have?",
                              wanted.directory));
  show_progress("recovering " + wanted.directory);
  const auto done = need(recover_from_lost_majority(
      wanted.directory, {.address = wanted.address, .allow_missing_shards = wanted.allow_missing_shards}));
  end_progress();
  say(common, done.warning);
  Json row{{"directory", wanted.directory},
           {"cluster", done.cluster_id},
           {"lost_peers", fmt::format("{}", fmt::join(done.lost_peers, " "))}};
  if (common.json) {
    row.update({{"warning", done.warning}, {"missing_shards", Json::array()}});
    for (const MissingShard& shard : done.missing_shards)
      row["missing_shards"].push_back({{"shard", shard.id}, {"queues", shard.queues}});
  }
  print(common, row);
}

void add_recover(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* command = cluster.add_subcommand(
      "recover",
      "Recover from the permanent loss of a majority. A stopped peer becomes the only member of a new "
      "cluster. Whatever only the other peers had is lost");
  command->add_option("directory", wanted->directory, "The surviving peer's data directory")->required();
  command->add_option("--address", wanted->address, "The peer's new address, if it changes");
  command->add_flag("--allow-missing-shards", wanted->allow_missing_shards,
                    "Give up the messages of spread shards of which the directory has no replica");
  examples(command, {"peerq cluster recover /var/lib/peerq"});
  command->callback([wanted, &common] { recover(common, *wanted); });
}

struct ShardRecoveryRequest {
  std::uint32_t shard = 0;
  ShardRecoveryOptions options;
  /// Its `peer` is the survivor, if one is named.
  PeerRequest survivor;
};

void recover_shard(const Common& common, ShardRecoveryRequest wanted) {
  Reached service = reach(common);
  ShardRecoveryOptions& options = wanted.options;
  standardise_address(service, wanted.survivor.peer);
  if (!wanted.survivor.peer.empty()) options.survivor = resolve_peer(service, wanted.survivor).id;
  const bool is_dry_run = std::exchange(options.dry_run, true);
  auto summary = need(service.recover_shard(wanted.shard, options));
  if (!is_dry_run) {
    confirm(common, summary.warning + " Continue?");
    summary =
        need(service.recover_shard(wanted.shard, {.survivor = summary.survivor, .give_up = options.give_up}));
  }
  say(common, is_dry_run ? "Dry run; nothing was changed. " + summary.warning : summary.warning,
      {{"shard", wanted.shard},
       {"survivor", summary.survivor != 0 ? Json(summary.survivor) : Json()},
       {"queues", summary.queues},
       {"dry_run", is_dry_run},
       {"warning", summary.warning}});
}

void add_recover_shard(CLI::App& cluster, const Common& common) {
  const auto wanted = std::make_shared<ShardRecoveryRequest>();
  auto* command = cluster.add_subcommand(
      "recover-shard",
      "Recover a spread shard that has lost its majority for good, while the cluster runs. Whatever only its "
      "lost replicas had is lost");
  command->add_option("shard", wanted->shard, "The shard's id, as in peerq cluster status")->required();
  auto* survivor = take_nonempty(
      command->add_option("--survivor", wanted->survivor.peer,
                          "The id or address of the peer whose replica is kept, if several have one"));
  command->add_flag("--give-up", wanted->options.give_up, "Start the shard empty, and lose all its messages")
      ->excludes(survivor);
  command->add_flag("--dry-run", wanted->options.dry_run, "Only show what may be lost");
  examples(command, {"peerq cluster recover-shard 4", "peerq cluster recover-shard 4 --give-up"});
  command->callback([wanted, &common] { recover_shard(common, *wanted); });
}

/// The help of `cluster status` shows this before its examples.
constexpr const char* status_notes =
    R"(The command works at any peer, for the owner or an administrator. That peer reports a lost quorum
only after a second. Lines below the table of peers give the cause and the remedy of each problem.
A single node also shows its shards, moves and the queues that are being spread.

Columns of the peers:
  lag_entries, lag_bytes  How much of the log the peer lacks, as the leader sees it
  silent_ms               The time since the leader got its last message
  term, applied, digest   From its last report: the Raft term, the last applied entry, and a checksum
                          of its queues there. Healthy peers with equal applied have equal digests
  replicas, leaders       The spread shards that it stores and leads

Columns of the last table, which also counts the main store, of which every peer has a replica:
  stored_replicas         Its replicas, without those that are lost or still being copied
  led_shards              How many of those lead
  disk_used, disk_free    The size of its data files, and what the file system has available
  disk_limit              Its --max-disk
Another peer's disk is unknown while that peer or the leader is unreachable.

With --json, each peer is one line, which keeps the last report of an unreachable peer. It adds:
  reachable, problem, warnings, cut_off_from, has_leader, has_quorum, zone_warning, shard_options
  tolerated_failures      How many more voters can fail before the cluster stops
  disk                    Null, or used_bytes, free_bytes and limit_bytes
  replica_counts          For main and each spread shard: working, unknown and wanted. A replica is
                          working if it is complete and reachable, and has no problem such as a full disk
  shards                  Each has shard, leader (a peer id), idle, queues, bytes, operations_per_second,
                          move and replicas. A replica has replica, peer, state, lag_bytes and health
  spreading               Each has queue, stage, shards, messages_left and groups_left

)";

}  // namespace

void add_cluster_commands(CLI::App& app, const Common& common) {
  auto& cluster = add_command_group(app, "cluster", "Show and change the members and shards of a cluster",
                                    {"peerq cluster status", "peerq cluster add tls://d.example:7400"});
  const auto wanted = std::make_shared<PeerRequest>();
  auto* status = cluster.add_subcommand(
      "status",
      "Show the peers, the shards and their health. Exits with 3 if there is no quorum, "
      "or a shard has no leader");
  examples(status, {"peerq cluster status", "peerq --json cluster status"});
  status->footer(std::string(status_notes) + status->get_footer());
  status->callback([&common] { show_cluster_status(common); });
  add_credentials(cluster, common);
  add_id(cluster, common, wanted);
  add_members(cluster, common, wanted);
  add_leave(cluster, common);
  add_leadership(cluster, common, wanted);
  add_shard_settings(cluster, common);
  add_recover(cluster, common, wanted);
  add_recover_shard(cluster, common);
}

}  // namespace peerq::tool
