// The parts of a queue's page that tell how it is consumed and configured.

import { bridgeProblems } from "./bridges.js";
import { h } from "./dom.js";
import { NONE, count, depthOf, duration, plural, rounded, size, time, visible } from "./format.js";
import {
  card, commas, facts, heading, labeledTable, notice, queueLink, subjectPrefixes, topicLink,
} from "./widgets.js";

const IDLE_AGE = 60000;
const DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const OVERFLOWS = { reject: "Sends fail", drop_oldest: "The oldest are dropped", block: "Sends wait" };
const DUPLICATES = { keep_first: "The first is kept", keep_last: "The last is kept" };

/** Warns if messages could be delivered, but nobody has asked for them for a while. */
export function consumerWarning({ statistics, activity }) {
  const quietFor = activity.last_delivery_age ?? activity.observed_for;
  const isLimited = statistics.paused || statistics.window_closed || statistics.at_rate_limit;
  const isNeglected = !activity.holds_dead_letters && !isLimited && statistics.in_flight === "0" &&
    BigInt(statistics.ready) > BigInt(statistics.held) &&
    Math.min(quietFor, statistics.oldest_age) >= IDLE_AGE;
  return isNeglected &&
    notice("warn", `no consumer has received a message for at least ${duration(quietFor)}`);
}

export function bridgeWarning({ bridges }) {
  const lines = bridgeProblems(bridges);
  return lines.length > 0 &&
    h("section", { class: "notice banner warn", role: "status", "data-key": "banner" }, lines);
}

/** Names the queues and topics that feed the queue, and the bridges that forward its messages. */
export const routes = ({ topics, bridges = [] }, sources) =>
  (sources || topics.length + bridges.length > 0) && h("div", { class: "routes muted", "data-key": "routes" },
    sources && h("p", {}, sources),
    topics.length > 0 && h("p", {}, topics.length === 1 ? "Subscribes to topic " : "Subscribes to topics ",
      commas(topics.map(({ name, subscriptions: [{ subjects }] }) =>
        [topicLink(name), subjectPrefixes(subjects)]))),
    bridges.map(({ name, target }) => h("p", {}, visible(`Source of bridge ${name} to ${target}`))));

function lastDelivery({ last_delivery_age, observed_for }, { received }) {
  if (received === "0") return "never";
  if (last_delivery_age < 5000) return "just now";
  if (last_delivery_age) return `${duration(last_delivery_age)} ago`;
  return observed_for >= 1000 ? `more than ${duration(observed_for)} ago` : NONE;
}

export const consumersCard = ({ statistics, activity }) => card("consumers",
  heading(h("h2", {}, "Consumers")),
  facts([
    ["Waiting for a message",
     activity.waiting_receives != null && plural(activity.waiting_receives, "receive")],
    ["Working on", plural(statistics.in_flight, "message")],
    ["Last delivery", lastDelivery(activity, statistics)],
    ["Deliveries per second", rounded(activity.history.points.at(-1)?.received)],
    ["Redeliveries", `${count(statistics.redelivered)} of ${count(statistics.received)}`],
    ["Dead-lettered", count(statistics.dead_lettered)],
    ["Duplicates left out", statistics.duplicates !== "0" && count(statistics.duplicates)],
  ]));

function windowText({ zone, from, to, days }) {
  const clock = (minutes) =>
    [Math.floor(minutes / 60), minutes % 60].map((part) => String(part).padStart(2, "0")).join(":");
  const open = DAYS.filter((_, day) => days & (1 << day));
  return h("div", {}, `${open.length < 7 ? open.join(", ") : "Daily"} ${clock(from)}–${clock(to)} ${zone}`);
}

export function limitsCard({ options, statistics }) {
  const use = (format, used, limit) =>
    (limit ? [statistics && `${format(used)} of `, format(limit)] : "unlimited");
  const perSecond = (rate) => rate > 0 && `${rate} per second`;
  return card("limits", heading(h("h2", {}, "Limits")), facts([
    ["Messages", use(count, statistics && depthOf(statistics), options.max_messages)],
    ["Size", use(size, statistics?.bytes, options.max_bytes)],
    ["When full", (options.max_messages || options.max_bytes) && OVERFLOWS[options.overflow]],
    ["In flight", use(count, statistics?.in_flight, options.max_in_flight)],
    ["In flight per group", options.max_in_flight_per_group > 0 && count(options.max_in_flight_per_group)],
    ["Rate", perSecond(options.rate) || "unlimited"],
    ["Rate per group", perSecond(options.group_rate)],
    ["Attempts", options.max_receives ? count(options.max_receives) : "unlimited"],
    ["Largest message", size(options.max_message_size)],
    ["Delivery windows", options.windows.length > 0 && options.windows.map(windowText)],
  ]));
}

export const settingsCard = (options) => card("settings", heading(h("h2", {}, "Settings")), facts([
  ["Type", options.type === "fifo" ? "FIFO" : options.type],
  ["Durability", options.durability],
  ["Partitions", count(options.partitions)],
  ["Visibility timeout", duration(options.visibility_timeout)],
  ["Delay", options.delay > 0 && duration(options.delay)],
  ["Time-to-live", options.time_to_live && duration(options.time_to_live)],
  ["Retention", options.retention ? duration(options.retention) : "unlimited"],
  ["Waiting duplicates", DUPLICATES[options.deduplication_mode]],
  ["Dead-letter queue", options.dead_letter_queue ? queueLink(options.dead_letter_queue) : "none"],
]));

export const schedulesCard = ({ schedules, count: total }) => total > 0 && card("schedules",
  heading(h("h2", {}, "Schedules"),
    total > schedules.length &&
      h("span", { class: "muted" }, `The first ${schedules.length} of ${count(total)}`)),
  labeledTable([
    ["Name", (schedule) => schedule.name, "name"],
    ["When", ({ specification, zone }) =>
      [h("code", {}, visible(specification)), !specification.startsWith("every") && ` ${zone}`], "wrap"],
    ["Next run", (schedule) => (schedule.next ? time(schedule.next) : NONE)],
    ["Sent", (schedule) => count(schedule.sent), "number"],
    ["Refused", (schedule) => count(schedule.lost), "number"],
    ["Missed", (schedule) => count(schedule.missed_runs), "number"],
  ], schedules, (schedule) => schedule.name));
