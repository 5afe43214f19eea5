// peerq cluster: the peers of a cluster, and who they are to be.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "cluster_status.hpp"
#include "tool.hpp"

namespace peerq::tool {

namespace {

struct PeerRequest {
  std::string peer;
  std::string address;
  std::string directory;
  std::int64_t wait_ms = 0;
  bool only_follows = false;
  bool ends = false;
  /// Who is to leave, to vote, and to give way, as the peer that is asked knew them before.
  std::optional<PeerStatus> leaver;
  std::uint64_t promoted = 0;
  std::uint64_t drained = 0;
  /// Why nothing was changed, though that is no failure.
  std::string notice;
};

/// By its id or its address.
std::optional<PeerStatus> find_peer(const ClusterStatus& status, const std::string& name) {
  for (const PeerStatus& peer : status.peers) {
    if (peer.address == name || (peer.id != 0 && std::to_string(peer.id) == name)) return peer;
  }
  return {};
}

PeerStatus peer_named(QueueService& service, const std::string& name) {
  if (auto peer = find_peer(need(service.cluster_status()), name)) return *peer;
  throw Failure{{errc::invalid_argument, "there is no peer " + name}};
}

/// Whether a server is there, if only to turn this user away.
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

/// Who cannot be reached from here may yet be heard by its peers. One that has just ended is not, by then.
bool runs_at(QueueService& service, const std::string& address, const Common& common) {
  if (answers_at(address, common)) return true;
  const auto peer = find_peer(need(service.cluster_status()), address);
  return peer && (peer->is_this || (peer->silent_for && *peer->silent_for < std::chrono::seconds(2)));
}

/// It may have been said before: then the old peer can be gone, and its address can be the new one's.
void replace_peer(QueueService& service, PeerRequest& wanted, const Common& common) {
  const ClusterStatus status = need(service.cluster_status());
  const auto there = find_peer(status, wanted.address);
  const bool is_coming = there && there->stage != PeerStage::member && there->stage != PeerStage::damaged &&
                         there->stage != PeerStage::leaving;
  if (!find_peer(status, wanted.peer) && there && (is_coming || runs_at(service, there->address, common))) {
    wanted.notice =
        fmt::format("nothing is changed: there is no peer {}, or not any more, and another one has {}",
                    wanted.peer, wanted.address);
    return;
  }
  const PeerStatus old = peer_named(service, wanted.peer);
  if (wanted.peer == wanted.address && old.stage != PeerStage::leaving) {
    if (old.id == 0) return;
    if (runs_at(service, old.address, common)) {
      if (is_coming) return;
      throw Failure{
          {errc::invalid_argument,
           fmt::format(
               "peer {} runs at {}, and may be the new one already; to replace it, close it or name its id",
               old.id, old.address)}};
    }
  }
  wanted.leaver = old;
  need(service.replace_peer(old.id, wanted.address));
}

/// Whether nobody is on the way in or out; and whether who says so has heard of the change, which may come to
/// it a moment later.
bool is_done(const ClusterStatus& status, const PeerRequest& wanted) {
  const auto has = [&status](const auto& is_it) {
    return std::any_of(status.peers.begin(), status.peers.end(), is_it);
  };
  const auto is_leaver = [&](const PeerStatus& peer) {
    return wanted.leaver && peer.id == wanted.leaver->id && peer.address == wanted.leaver->address;
  };
  const auto has_come = [&](const PeerStatus& peer) { return peer.address == wanted.address; };
  const auto lacks_vote = [&](const PeerStatus& peer) {
    return peer.id != 0 && peer.id == wanted.promoted && !peer.votes;
  };
  // One that is awaited elsewhere may never come, and holds nothing up.
  const auto is_on_its_way = [&](const PeerStatus& peer) {
    if (peer.stage == PeerStage::awaited) return peer.address == wanted.address;
    return peer.stage != PeerStage::member && peer.stage != PeerStage::damaged;
  };
  if (wanted.drained != 0)
    return has([&](const PeerStatus& peer) { return peer.serves && peer.id != wanted.drained; });
  return !has(is_on_its_way) && !has(is_leaver) && !has(lacks_vote) &&
         (wanted.address.empty() || has(has_come));
}

/// A peer that has left hears of nothing any more, but says that it has left.
bool has_left(const Error& error, const PeerRequest& wanted) {
  return error.code == errc::peer_rejected && wanted.leaver && wanted.leaver->is_this;
}

/// Who is on the way in or out, and how far; and whom they may have to wait for.
std::string text_of_changes(const ClusterStatus& status) {
  constexpr Milliseconds long_silence = std::chrono::seconds(3);
  std::vector<std::string> parts;
  for (const PeerStatus& peer : status.peers) {
    if (peer.stage != PeerStage::member) {
      std::string text = fmt::format("{}: {}", peer.address, stage_text(peer));
      if (peer.lag) text += fmt::format(", {} entries to go", *peer.lag);
      if (peer.lag_bytes) text += fmt::format(" ({} MiB)", *peer.lag_bytes >> 20);
      parts.push_back(std::move(text));
    } else if (peer.drained && peer.serves) {
      parts.push_back(peer.address + ": still leads");
    } else if (peer.votes && peer.silent_for > long_silence) {
      parts.push_back(peer.address +
                      " is away, and others may have to wait for it: bring it back, or "
                      "remove or replace it too");
    }
  }
  return fmt::format("{}", fmt::join(parts, "; "));
}

/// Asks one of the servers for the status, and the others when that one fails, each for a short time. A
/// client of all would wait long for one that is away, and not tell that another one has left.
class StatusWatch {
 public:
  explicit StatusWatch(Common common) : common_(std::move(common)), servers_(common_.servers) {
    if (!common_.timeout) common_.timeout = std::chrono::seconds(2);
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

void wait_until_done(const Common& common, const PeerRequest& wanted) {
  StatusWatch watch(common);
  using std::chrono::steady_clock;
  const auto until = steady_clock::now() + Milliseconds(wanted.wait_ms);
  while (wanted.wait_ms > 0) {
    // While the leader changes there may be no answer.
    const auto status = watch.status();
    if (status ? is_done(*status, wanted) : has_left(status.error(), wanted)) break;
    if (!status && status.error().code == errc::peer_rejected) throw Failure{status.error()};
    std::string text = "no answer";
    if (status) text = text_of_changes(*status);
    show_progress(text);
    if (steady_clock::now() >= until) throw Failure{{errc::timeout, "decided on, but not done yet: " + text}};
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
    change(service, *wanted);
    wait_until_done(common, *wanted);
    const std::string& whom = wanted->peer.empty() ? wanted->address : wanted->peer;
    if (wanted->notice.empty()) return say(common, fmt::format("{}: {}", name, whom), {{name, whom}});
    say(common, fmt::format("{}: {}", name, wanted->notice), {{name, whom}, {"notice", wanted->notice}});
  });
  return command;
}

void add_wait(CLI::App& command, const std::shared_ptr<PeerRequest>& wanted) {
  take_time(command.add_option("--wait", wanted->wait_ms,
                               "Wait so long for it to be done, and show how far it is"));
}

void add_peer_option(CLI::App& command, const std::shared_ptr<PeerRequest>& wanted) {
  command.add_option("peer", wanted->peer, "Its id or its address")->required();
}

void add_members(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* add = add_change(cluster, "add",
                         "Add a peer, which is started with --peer and addresses of others, now or later",
                         common, wanted, [](QueueService& service, const PeerRequest& of) {
                           need(service.add_peer(of.address, {.votes = !of.only_follows}));
                         });
  add->add_option("address", wanted->address, "Where it listens: tls://host:port")->required();
  add->add_flag("--learner", wanted->only_follows, "It only follows, until it is promoted");
  add_wait(*add, wanted);
  auto* promote = add_change(cluster, "promote", "Let a learner vote", common, wanted,
                             [](QueueService& service, PeerRequest& of) {
                               of.promoted = peer_named(service, of.peer).id;
                               need(service.promote_peer(of.promoted));
                             });
  add_peer_option(*promote, wanted);
  add_wait(*promote, wanted);
  auto* remove =
      add_change(cluster, "remove", "Remove a peer for good", common, wanted,
                 [](QueueService& service, PeerRequest& of) {
                   const PeerStatus& peer = of.leaver.emplace(peer_named(service, of.peer));
                   need(peer.id == 0 ? service.remove_peer(peer.address) : service.remove_peer(peer.id));
                 });
  add_peer_option(*remove, wanted);
  add_wait(*remove, wanted);
  auto* replace = add_change(
      cluster, "replace",
      "Let a new peer take the place of one, which leaves when the new one has everything", common, wanted,
      [&common](QueueService& service, PeerRequest& of) { replace_peer(service, of, common); });
  add_peer_option(*replace, wanted);
  replace->add_option("address", wanted->address, "Where the new one listens; may be the old one's")
      ->required();
  add_wait(*replace, wanted);
}

void add_leading(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* transfer = add_change(cluster, "transfer", "Let a peer lead", common, wanted,
                              [](QueueService& service, const PeerRequest& of) {
                                need(service.transfer_leadership(peer_named(service, of.peer).id));
                              });
  add_peer_option(*transfer, wanted);
  auto* drain = add_change(cluster, "drain", "Let a peer lead no more, before work on its machine", common,
                           wanted, [](QueueService& service, PeerRequest& of) {
                             const std::uint64_t peer = peer_named(service, of.peer).id;
                             need(service.drain_peer(peer, !of.ends));
                             if (!of.ends) of.drained = peer;
                           });
  add_peer_option(*drain, wanted);
  drain->add_flag("--end", wanted->ends, "It may lead again");
  add_wait(*drain, wanted);
}

void add_id(CLI::App& cluster, const Common& common, const std::shared_ptr<PeerRequest>& wanted) {
  auto* command =
      cluster.add_subcommand("id",
                             "Show the id of the peer that a directory is, or is going to be.\n"
                             "For tls:// its certificate needs the alternative name URI:urn:peerq:peer:ID");
  command->add_option("directory", wanted->directory, "Its data directory; created when missing")->required();
  command->callback([wanted, &common] {
    const std::uint64_t id = need(peer_id_of(wanted->directory));
    say(common, std::to_string(id), {{"peer", id}});
  });
}

void recover(const Common& common, const PeerRequest& wanted) {
  const auto done = need(recover_from_lost_majority(wanted.directory, {.address = wanted.address}));
  say(common, done.warning);
  std::string lost;
  for (const std::string& peer : done.lost_peers) lost += (lost.empty() ? "" : " ") + peer;
  Json row{{"directory", wanted.directory}, {"cluster", done.cluster_id}, {"lost_peers", lost}};
  if (common.json) row["warning"] = done.warning;
  print(common, row);
}

}  // namespace

void add_cluster_commands(CLI::App& app, const Common& common) {
  auto& cluster = *app.add_subcommand("cluster", "The peers of a cluster");
  cluster.require_subcommand(1);
  const auto wanted = std::make_shared<PeerRequest>();
  cluster.add_subcommand("status", "Show the peers and their health; exit status 3 without a quorum")
      ->callback([&common] { show_cluster_status(common); });
  add_id(cluster, common, wanted);
  add_members(cluster, common, wanted);
  add_leading(cluster, common, wanted);
  auto* last = cluster.add_subcommand(
      "recover",
      "When most peers are lost for good: make the directory of one that is left, which must not be open,\n"
      "the only peer of a new cluster. What only the others had is gone");
  last->add_option("directory", wanted->directory, "Its data directory")->required();
  last->add_option("--address", wanted->address, "Where others reach it from now on; else where they did");
  last->callback([wanted, &common] { recover(common, *wanted); });
}

}  // namespace peerq::tool
