// Peers, shards and moves.

import { call, poll } from "./api.js";
import { h, patch } from "./dom.js";
import { NONE, count, duration, size, visible } from "./format.js";
import { badge, card, empty, facts, heading, notice, status, table } from "./widgets.js";

function health({ reachable, problem, silent_for }) {
  if (reachable === null) return badge("unknown");
  if (!reachable) return badge(`unreachable${silent_for ? ` for ${duration(silent_for)}` : ""}`, "bad");
  return problem ? [badge("problem", "bad"), h("div", {}, `It ${problem}`)] : badge("ok", "good");
}

function role(peer, cluster) {
  if (peer.leads && cluster.has_leader) return h("b", {}, "Leader");
  return peer.votes ? "Follower" : "Learner";
}

function peerTable(cluster) {
  const shardsWhere = (test) => count(cluster.shards.filter(test).length);
  return table([
    ["Peer", (peer) => [peer.id === "0" ? NONE : peer.id, peer.is_this && badge("this server")], "name"],
    ["Role", (peer) => [
      role(peer, cluster),
      peer.stage !== "member" && badge(peer.stage.replace("_", " "),
        peer.stage === "damaged" ? "bad" : "warn"),
      peer.drained && badge("drained", "warn"),
    ]],
    ["Health", health, "wrap"],
    ["Address", (peer) => h("code", {}, visible(peer.address))],
    ["Entries behind", (peer) => count(peer.lag), "number"],
    ["Replicas", (peer) => shardsWhere((shard) => shard.replicas.some((one) => one.peer === peer.id)),
      "number"],
    ["Shards led", (peer) => shardsWhere((shard) => shard.leader === peer.id), "number"],
  ], cluster.peers, (peer) => `${peer.id} ${peer.address}`);
}

function replicaBadge(replica) {
  const fault = (replica.lost && "lost") || (replica.reachable === false && "unreachable") ||
    (replica.problem && "problem");
  if (fault) return badge(`${replica.peer} ${fault}`, "bad", replica.problem);
  return replica.stage === "member" ? badge(replica.peer) : badge(`${replica.peer} ${replica.stage}`, "warn");
}

function shardState(shard) {
  if (shard.leader === "0") return badge("no leader", "bad");
  if (shard.lacks_replicas) return badge("too few replicas", "warn");
  return shard.idle ? badge("idle") : badge("active", "good");
}

const shardTable = (shards) => table([
  ["Shard", (shard) => count(shard.id)],
  ["State", shardState],
  ["Leader", (shard) => (shard.leader === "0" ? NONE : shard.leader)],
  ["Replicas on peers", (shard) => shard.replicas.map(replicaBadge)],
  ["Queues", (shard) => count(shard.queues), "number"],
  ["Size", (shard) => size(shard.bytes), "number"],
  ["Operations/s", (shard) => count(shard.operations_per_second), "number"],
], shards, (shard) => shard.id);

function moveTable(shards) {
  const inStage = (shard, stage) => shard.replicas.filter((replica) => replica.stage === stage);
  const peers = (shard, stage) => inStage(shard, stage).map((replica) => replica.peer).join(", ") || NONE;
  return table([
    ["Shard", (shard) => count(shard.id)],
    ["From peer", (shard) => peers(shard, "leaving")],
    ["To peer", (shard) => peers(shard, "joining")],
    ["Left to copy", (shard) => size(inStage(shard, "joining")[0]?.lag_bytes), "number"],
  ], shards, (shard) => shard.id);
}

function clusterView(cluster) {
  const { peers, shards } = cluster;
  const moving = shards.filter((shard) => shard.replicas.some((replica) => replica.stage !== "member"));
  const reachable = peers.filter((peer) => peer.reachable).length;
  const section = (title, content) => card(title, heading(h("h2", {}, title)), content);
  return [
    !cluster.has_quorum && notice("bad",
      "this server sees no leader with a majority of the voters, so requests " +
      "cannot be committed. Start the missing peers, or check the network and their disks"),
    facts([
      ["Status", peers.length === 0 ? "Single node" : cluster.has_quorum ? "Has quorum" : "No quorum"],
      ["Reachable peers", peers.length > 0 && `${reachable} of ${peers.length}`],
      ["Term", peers.length > 0 && count(cluster.term)],
      ["Shards", count(shards.length)],
      ["Data on this server", size(cluster.disk_bytes)],
    ], "tiles"),
    section("Peers", peers.length > 0 ? peerTable(cluster)
                                      : empty("No peers", "This node is not part of a cluster.")),
    section("Shards", shards.length > 0 ? shardTable(shards)
                                        : empty("No shards",
                                          "Shards appear when a spread queue is created.")),
    peers.length > 0 && shards.length > 0 &&
      section("Moves", moving.length > 0 ? moveTable(moving) : empty("No shard is moving")),
  ];
}

export function clusterPage(root, signal) {
  poll(signal, () => call("cluster"), (cluster, error) => patch(root,
    heading(h("h1", {}, "Cluster")),
    (error || cluster?.has_quorum !== false) && status(cluster, error),
    cluster && clusterView(cluster)));
}
