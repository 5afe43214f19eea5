#include "tools/peerq/commands/cluster_status.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <thread>
#include <vector>

#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/shard_status.hpp"

namespace peerq::tool {

namespace {

/// A warning is shown only in place of "ok".
std::string peer_health_text(const PeerStatus& peer) {
  std::string health = health_text(peer.reachable, peer.problem);
  if (health != "ok") return health;
  if (peer.is_disk_low) return "disk_low";
  if (peer.is_disk_slow) return "disk_slow";
  return peer.cut_off_from.empty() ? health : "link_cut";
}

std::string name_in_notes(const PeerStatus& peer) {
  return fmt::format("peer {} at {}", peer.id, peer.address);
}

std::vector<std::string> warning_notes(const PeerStatus& peer) {
  std::vector<std::string> notes = warnings_of(peer);
  for (std::string& note : notes) note.insert(0, name_in_notes(peer) + " ");
  return notes;
}

Json row_of(const PeerStatus& peer) {
  Json row{{"peer", peer.id},
           {"address", peer.address},
           {"role", peer.serves  ? "leader"
                    : peer.votes ? "voter"
                                 : "learner"},
           {"state", stage_text(peer)}};
  row["lag_entries"] = or_null(peer.lag);
  row["lag_bytes"] = or_null(peer.lag_bytes);
  row["silent_ms"] = peer.silent_for ? Json(peer.silent_for->count()) : Json();
  row["term"] = or_null(peer.term);
  row["applied"] = or_null(peer.applied);
  row["digest"] = or_null(peer.digest);
  row["health"] = peer_health_text(peer);
  return row;
}

std::string warning_about(const ZoneRisk& risk) {
  std::vector<std::string> stopped;
  if (risk.stops_cluster) stopped.emplace_back("the cluster's voters");
  if (!risk.shards.empty())
    stopped.push_back(
        fmt::format("shard{} {}", risk.shards.size() > 1 ? "s" : "", fmt::join(risk.shards, ", ")));
  return fmt::format("losing zone {} would leave {} without a majority", risk.zone,
                     fmt::join(stopped, " and "));
}

/// Adds nothing in a cluster without zones.
void add_zone(Json& row, const PeerStatus& peer, const ClusterStatus& status, bool is_json) {
  if (std::ranges::all_of(status.peers, [](const PeerStatus& one) { return one.zone.empty(); })) return;
  row["zone"] = !peer.zone.empty() ? Json(peer.zone) : is_json ? Json() : Json("-");
  if (!is_json) return;
  const auto risks = zone_risks(status);
  const auto risk = std::ranges::find(risks, peer.zone, &ZoneRisk::zone);
  row["zone_warning"] = risk != risks.end() ? Json(warning_about(*risk)) : Json();
}

Json json_row_of(const PeerStatus& peer, const ClusterStatus& status) {
  Json row = row_of(peer);
  const std::string trouble = trouble_of(peer);
  row["reachable"] = or_null(peer.reachable);
  row["problem"] = trouble.empty() ? Json() : Json(trouble);
  row["warnings"] = warning_notes(peer);
  row["cut_off_from"] = peer.cut_off_from;
  row["has_leader"] = status.has_leader;
  row["has_quorum"] = status.has_quorum;
  row["tolerated_failures"] = status.tolerated_failures;
  row.update(shard_counts_of(status, peer.id));
  row.update(shards_json(status));
  return row;
}

/// Leaves out what is only remembered of an unreachable peer.
Json text_row_of(const PeerStatus& peer, const ClusterStatus& status) {
  Json row = row_of(peer);
  if (peer.digest) row["digest"] = peer.digest->substr(0, 8);
  if (!peer.reachable.value_or(true) && !peer.is_this) row["term"] = row["applied"] = row["digest"] = Json();
  for (Json& value : row) {
    if (value.is_null()) value = "-";
  }
  if (!status.shards.empty()) row.update(shard_counts_of(status, peer.id));
  return row;
}

bool digests_agree(const ClusterStatus& status) {
  std::map<std::uint64_t, std::string> digests;
  for (const PeerStatus& peer : status.peers) {
    if (!peer.applied || !peer.digest) continue;
    if (digests.emplace(*peer.applied, *peer.digest).first->second != *peer.digest) return false;
  }
  return true;
}

void print_peers(const Common& common, const detail::ClusterDetails& cluster) {
  const ClusterStatus& status = cluster.status;
  if (status.peers.empty()) {
    Json alone{{"peers", 0}};
    alone.update(shards_json(status));
    return say(common, "this node is not part of a cluster", alone);
  }
  std::vector<Json> rows;
  std::string notes;
  for (const PeerStatus& peer : status.peers) {
    rows.push_back(common.json ? json_row_of(peer, status) : text_row_of(peer, status));
    add_zone(rows.back(), peer, status, common.json);
    if (common.json) rows.back().update(storage_json(cluster, peer));
    if (const std::string trouble = trouble_of(peer); !trouble.empty()) notes += "\n" + printable(trouble);
    for (const std::string& warning : warning_notes(peer)) notes += "\n" + printable(warning);
  }
  if (const std::string warning = redundancy_warning(status); !warning.empty())
    notes += "\nwarning: " + warning;
  for (const ZoneRisk& risk : zone_risks(status)) notes += "\nwarning: " + printable(warning_about(risk));
  if (!digests_agree(status))
    notes += "\nPeers at the same applied entry have different digests; one of them is corrupt";
  print(common, rows);
  if (!notes.empty()) say(common, notes);
}

}  // namespace

std::string health_text(std::optional<bool> reachable, PeerProblem problem) {
  if (!reachable.value_or(true)) return "unreachable";
  switch (problem) {
    case PeerProblem::none: return reachable ? "ok" : "unknown";
    case PeerProblem::disk_full: return "disk_full";
    case PeerProblem::disk_stalled: return "disk_stalled";
    case PeerProblem::old_copy: return "old_copy";
    case PeerProblem::shard_stopped: return "shard_stopped";
    case PeerProblem::version_too_old: return "version_too_old";
    case PeerProblem::receiving_snapshot: return "receiving_snapshot";
    case PeerProblem::not_applying: return "not_applying";
  }
  return "unknown";
}

std::string trouble_of(const PeerStatus& peer) {
  const std::string name = name_in_notes(peer);
  if (!peer.reachable.value_or(true)) {
    if (peer.is_this) return name + " hears the leader, but the leader does not hear it";
    if (!peer.silent_for) return name + " is unreachable";
    return fmt::format("{} is unreachable, last heard {:.1f} s ago", name,
                       std::chrono::duration<double>(*peer.silent_for).count());
  }
  return peer.problem == PeerProblem::none ? "" : fmt::format("{} {}", name, explanation_of(peer.problem));
}

bool is_available(const ClusterStatus& status) {
  return status.has_quorum && leaderless_shards(status).empty();
}

std::string why_no_quorum(const ClusterStatus& status) {
  if (status.has_quorum) return "no quorum: " + leaderless_text(status);
  std::size_t voters = 0;
  std::size_t reachable = 0;
  std::vector<std::string> away;
  for (const PeerStatus& peer : status.peers) {
    if (!peer.votes) continue;
    ++voters;
    if (peer.reachable.value_or(true)) {
      ++reachable;
    } else {
      away.push_back(peer.address);
    }
  }
  const std::string unreachable = away.empty() ? "" : fmt::format("; unreachable: {}", fmt::join(away, ", "));
  if (2 * reachable <= voters) {
    return fmt::format("no quorum: this peer reaches {} of {} voters and needs {}{}", reachable, voters,
                       voters / 2 + 1, unreachable);
  }
  if (status.has_leader) return "no quorum: too few voters can store entries" + unreachable;
  return "no quorum: this peer knows no leader" + unreachable;
}

Result<detail::ClusterDetails> settled_status(QueueService& service) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  for (;;) {
    auto cluster = detail::cluster_details(service);
    if (!cluster || is_available(cluster->status) || std::chrono::steady_clock::now() >= until)
      return cluster;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

std::string stage_text(const PeerStatus& peer) {
  if (peer.stage == PeerStage::member && peer.drained) return "drained";
  return peer.stage == PeerStage::catching_up ? "catching up" : std::string(detail::enum_word(peer.stage));
}

void show_cluster_status(const Common& common) {
  Reached service = reach(common);
  const detail::ClusterDetails cluster = need(settled_status(service));
  const ClusterStatus& status = cluster.status;
  print_peers(common, cluster);
  print_shards(common, status);
  print_storage(common, cluster);
  if (!is_available(status)) fail_with(errc::no_quorum, why_no_quorum(status));
}

}  // namespace peerq::tool
