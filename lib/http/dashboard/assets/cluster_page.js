// Peers, shards and moves.

import { call, poll } from "./api.js";
import { h, patch } from "./dom.js";
import { NONE, count, duration, size, visible } from "./format.js";
import { badge, card, empty, facts, heading, labeledTable, notice, status } from "./widgets.js";

function health({ reachable, problem, silent_for }) {
  if (reachable === null) return badge("unknown");
  if (!reachable) return badge(`unreachable${silent_for ? ` for ${duration(silent_for)}` : ""}`, "bad");
  return problem ? [badge("problem", "bad"), h("div", {}, `It ${problem}`)] : badge("ok", "good");
}

function role(peer, cluster) {
  if (peer.serves && cluster.has_leader) return h("b", {}, "Leader");
  return peer.votes ? "Follower" : "Learner";
}

const address = (text) => h("code", {}, visible(text));

function peerName(cluster, id) {
  if (cluster.peers.length === 0) return "this server";
  return address(cluster.peers.find((peer) => peer.id === id)?.label ?? id);
}

const note = (...content) => h("div", { class: "muted" }, content);

function diskOf({ disk, disk_full }) {
  const full = disk_full && badge("full", "bad");
  if (!disk) return full || note("unknown");
  return [
    `${size(disk.used)}${disk.limit ? ` of ${size(disk.limit)}` : ""} used `, full,
    note(`${size(disk.free)} free${disk.limit ? " on the disk" : ""}`),
  ];
}

const peerTable = (cluster) => labeledTable([
  ["Peer", (peer) => [
    h("b", {}, address(peer.address)),
    note(peer.id !== "0" && `id ${peer.id} `, peer.is_this && badge("this server")),
  ], "wrap"],
  ["Role", (peer) => [
    role(peer, cluster), " ",
    peer.stage !== "member" && badge(peer.stage.replace("_", " "), peer.stage === "damaged" ? "bad" : "warn"),
    peer.drained && badge("drained", "warn"),
  ]],
  ["Health", health, "wrap"],
  ["Disk", diskOf],
  ["Entries behind", (peer) => count(peer.lag), "number"],
  ["Replicas", (peer) => count(peer.replicas), "number"],
  ["Shards led", (peer) => count(peer.led_shards), "number"],
], cluster.peers, (peer) => `${peer.id} ${peer.address}`);

function replicaBadge(replica) {
  const fault = (replica.is_lost && "lost") || (replica.reachable === false && "unreachable") ||
    (replica.problem && "problem");
  if (fault) return badge(fault, "bad", replica.problem);
  if (replica.stage !== "member") return badge(replica.stage, "warn");
  return replica.reachable === null && badge("unknown");
}

function shardState(shard) {
  if (shard.leader === "0") return badge("no leader", "bad");
  if (shard.is_short) return badge("too few replicas", "warn");
  return shard.is_idle ? badge("idle") : badge("active", "good");
}

/** Only a shard's leader knows these figures. */
const ifLed = (content) => (shard) => (shard.leader === "0" ? NONE : content(shard));

const shardTable = (cluster, shards) => labeledTable([
  ["Shard", (shard) => h("b", {}, String(shard.id))],
  ["State", shardState],
  ["Leader", ifLed((shard) => peerName(cluster, shard.leader)), "wrap"],
  ["Replicas", (shard) => [
    `${shard.working} of ${shard.wanted} working${shard.unknown > 0 ? `, ${shard.unknown} unknown` : ""}`,
    shard.replicas.map((replica) => note(peerName(cluster, replica.peer), " ", replicaBadge(replica))),
  ], "wrap"],
  ...(cluster.shards.length === 0 ? [] : [
    ["Queues", (shard) => count(shard.queues), "number"],
    ["Size", ifLed((shard) => size(shard.bytes)), "number"],
    ["Operations/s", ifLed((shard) => count(shard.operations_per_second)), "number"],
  ]),
], shards, (shard) => shard.id);

const NOT_MEASURED = { queues: null, bytes: null, operations_per_second: null };

function shardList(cluster) {
  const { main_store, shards } = cluster;
  if (main_store) {
    return [
      h("p", { class: "muted hint" },
        "Every peer has a replica of the main store, with the durable queues that are not spread."),
      shardTable(cluster, [{ ...main_store, id: "main", ...NOT_MEASURED }, ...shards]),
    ];
  }
  if (shards.length > 0) return shardTable(cluster, shards);
  return empty("No shards", "Shards appear when a spread queue is created.");
}

function moveTable(cluster, shards) {
  const inStage = (shard, stage) => shard.replicas.filter((replica) => replica.stage === stage);
  const peers = (stage) => (shard) => {
    const names = inStage(shard, stage).map((replica) => h("div", {}, peerName(cluster, replica.peer)));
    return names.length > 0 ? names : NONE;
  };
  return labeledTable([
    ["Shard", (shard) => String(shard.id)],
    ["From peer", peers("leaving"), "wrap"],
    ["To peer", peers("joining"), "wrap"],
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
      ["Tolerated failures", peers.length > 0 && `${cluster.tolerated_failures}`],
      ["Term", peers.length > 0 && count(cluster.term)],
      ["Spread shards", count(shards.length)],
      ["Data on this server", peers.length === 0 && size(cluster.disk_bytes)],
    ], "tiles"),
    section("Peers", peers.length > 0 ? peerTable(cluster)
                                      : empty("No peers", "This node is not part of a cluster.")),
    section("Shards", shardList(cluster)),
    peers.length > 0 && shards.length > 0 &&
      section("Moves", moving.length > 0 ? moveTable(cluster, moving) : empty("No shard is moving")),
  ];
}

export function clusterPage(root, signal) {
  poll(signal, () => call("cluster"), (cluster, error) => patch(root,
    heading(h("h1", {}, "Cluster")),
    (error || cluster?.has_quorum !== false) && status(cluster, error),
    cluster && clusterView(cluster)));
}
