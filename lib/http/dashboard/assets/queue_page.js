// One queue: its counts, history, redrive, groups and messages.

import { call, poll, unlessGone } from "./api.js";
import { bridgesCard } from "./bridges.js";
import * as changes from "./changes.js";
import { charts } from "./charts.js";
import { h, patch } from "./dom.js";
import { STATES, bytes, count, depthOf, duration, parkedOf, size, time } from "./format.js";
import { LetterCounts, mayRedrive, sourcesOf } from "./letter_sources.js";
import { findMessage } from "./message_dialog.js";
import {
  COLUMN, failureOf, hasFailed, messageLink, messageRows, narrowLabel, retryTime,
} from "./message_rows.js";
import {
  bridgeWarning, consumerWarning, consumersCard, limitsCard, routes, schedulesCard, settingsCard,
} from "./queue_cards.js";
import { queueBadges } from "./queues_page.js";
import {
  Pager, badge, button, card, empty, facts, heading, notice, parkedSearchLink, searchLink, status, table,
  tabs, tiles,
} from "./widgets.js";

const TOPICS_AGE_MAX = 60000;
const REDRIVE_ERRORS = {
  queue_deleted: "the destination was deleted; redrive again and name another queue",
  not_supported: "a FIFO queue accepts only messages with a group",
  queue_full: "the destination was full",
};

function actions(queue, letters, hasRetries, refresh) {
  const { statistics } = queue;
  // Without its figures, the state is unknown and every change is offered.
  const action = (text, change, canAct, tone) =>
    (!statistics || canAct()) && button(text, () => change(queue, refresh), tone);
  return queue.may_manage && h("div", { class: "actions" },
    action("Redrive", changes.redrive, () => mayRedrive(queue, letters)),
    queue.may_look && action("Retry now", changes.retryAllNow, () => hasRetries),
    action("Pause", changes.pause, () => !statistics.paused),
    action("Resume", changes.resume, () => statistics.paused),
    action("Purge", changes.purge, () => depthOf(statistics) > 0n || statistics.moving > 0, "risky"));
}

const queueTiles = ({ statistics, activity }) => tiles([
  [activity.holds_dead_letters ? "Dead letters" : "Ready", count(statistics.ready),
   activity.holds_dead_letters ? statistics.ready > 0 && "bad" : activity.backlog && "warn",
   statistics.held > 0 && `${count(statistics.held)} held by their groups`],
  ["In flight", count(statistics.in_flight)],
  ["Delayed", count(statistics.delayed)],
  ["Parked", parkedOf(statistics), (statistics.parked > 0 || statistics.parked_groups > 0) && "bad"],
  ["Oldest", duration(statistics.oldest_age)],
  ["Size", size(statistics.bytes)],
]);

function redriveCard({ name, redrive, may_manage }, refresh) {
  const { moved, skipped, failed, total, finished, stopped, last_error } = redrive;
  return card("redrive",
    heading(h("h2", {}, finished ? `Last redrive${stopped ? " (stopped)" : ""}` : "Redrive in progress"),
      !finished && may_manage && button("Stop", () => changes.stopRedrive({ name }, refresh))),
    !finished && h("progress", { value: moved, max: total, "aria-label": "Progress of the redrive" }),
    facts([["Started", time(redrive.started_at)], ["Moved", `${count(moved)} of ${count(total)}`],
           ["Skipped", count(skipped)], ["Failed", count(failed)]]),
    last_error && notice("warn", `some messages stayed here: ${REDRIVE_ERRORS[last_error] ?? last_error}`));
}

const until = (label, due) =>
  [badge(label, "delayed"), h("div", { class: "muted due" }, `until ${time(due)}`)];

function messageState(message) {
  const { status: state, due_at, is_dead_letter, holds = [] } = message;
  const has = (wanted) => holds.some(({ kind }) => kind === wanted);
  if (has("group_parked")) return badge("Group parked", "bad");
  if (retryTime(message)) return until("Waits for a retry", retryTime(message));
  if (due_at) return until("Scheduled", due_at);
  if (holds.some(({ kind }) => kind.startsWith("group_"))) return badge("Held by its group");
  return state === "ready" && is_dead_letter ? badge("Dead letter", "bad") : badge(STATES[state], state);
}

const messageTable = (messages) => messageRows([
  ["Message", messageLink, "id"],
  ["State", messageState, "state"],
  messages.some(hasFailed) && COLUMN.failure,
  COLUMN.body,
  COLUMN.receives,
  ["Size", (message) => size(message.size), "number detail"],
  ["Sent", (message) => time(message.sent_at), "number detail"],
], messages);

const groupState = (group) => [
  group.parked && badge("parked", "bad"),
  group.paused && badge("paused", "warn"),
  group.held_until && until("waits for a retry", group.held_until),
  !group.parked && !group.paused && !group.held_until && badge("active"),
];

const groupTable = (queue, groups, refresh) => h("div", { class: "rows", "data-key": "rows" }, table([
  ["Group", (group) => bytes(group.group_id), "name"],
  ["State", groupState, "state"],
  groups.some(({ first }) => first) &&
    ["Blocked by", ({ first }) => first && [messageLink(first), " ", failureOf(first)], "wrap text line"],
  ["Messages", (group) => [count(group.messages), narrowLabel(" in all")], "number detail"],
  ["In flight", (group) => [count(group.in_flight), narrowLabel(" in flight")], "number detail"],
  queue.may_manage && ["Action", (group) => (group.parked || group.paused) &&
    button("Resume", () => changes.resumeGroup(queue, group, refresh)), "number"],
].filter(Boolean), groups, (group) => group.key));

/** A paged list that can be limited to one state. */
class Listing {
  pager = new Pager();
  state = "";

  async load(route, queue) {
    const { state } = this;
    return { state, ...(await call(route, { queue, state, after: this.pager.cursor })) };
  }

  tabs(choices, shown, refresh) {
    return tabs("State", choices, shown, (state) => {
      this.state = state;
      this.pager.reset();
      refresh();
    });
  }
}

/** The server has to search all topics, so the returned function does not repeat that at each call. */
function topicsLoader(queue) {
  let loaded = null;
  return async () => {
    if (!loaded || performance.now() - loaded.at > TOPICS_AGE_MAX) {
      const { topics } = await call("subscriptions", { queue });
      loaded = { topics, at: performance.now() };
    }
    return loaded.topics;
  };
}

async function loadQueue(name, messages, loadTopics) {
  const queue = await call("queue", { queue: name });
  queue.topics = await loadTopics();
  const { statistics, may_look } = queue;
  if (!statistics) return queue;
  const { state } = messages;
  const [activity, messagePage, schedules] = await Promise.all([
    call("activity", { queue: name }),
    // Finding the messages of one state can scan the whole queue, which is wasted if there are none.
    may_look && (statistics[state] === "0" ? { state, messages: [] } : messages.load("messages", name)),
    may_look && statistics.missing_shards.length === 0 && call("schedules", { queue: name }),
  ]);
  const { backlog, holds_dead_letters, sources } = activity;
  const hasLetters = holds_dead_letters || messagePage.messages?.some((message) => message.is_dead_letter);
  return { ...queue, backlog, holds_dead_letters, sources, hasLetters, activity, messagePage, schedules };
}

function messagesCard(queue, listing, refresh) {
  const { name, statistics, messagePage: { messages, next, state } } = queue;
  const choices = Object.entries(STATES).map(([value, title]) => [value, title, statistics[value]]);
  return card("messages",
    heading(h("h2", {}, "Messages"),
      h("div", { class: "tools" }, button("Find by id", () => findMessage(queue), "plain"),
        statistics.parked > 0 && parkedSearchLink(name),
        queue.hasLetters && searchLink(name)),
      listing.tabs([["", "All", depthOf(statistics)], ...choices], state, refresh)),
    messages.length > 0 ? messageTable(messages)
      : empty(listing.pager.cursor || next ? "No messages on this page"
                                           : `No messages${state && " in this state"}`),
    listing.pager.view(next, refresh));
}

function groupsCard(queue, { groups, next, state }, listing, refresh) {
  const { parked_groups, paused_groups } = queue.statistics;
  const choices = [["", "All"], ["parked", "Parked", parked_groups], ["paused", "Paused", paused_groups]];
  return (groups.length > 0 || state || next || listing.pager.cursor) && card("groups",
    heading(h("h2", {}, "Groups"), listing.tabs(choices, state, refresh)),
    groups.length > 0 ? groupTable(queue, groups, refresh)
                      : empty(next ? "No groups on this page" : "No such groups"),
    listing.pager.view(next, refresh));
}

export function queuePage(root, signal, name) {
  const messages = new Listing();
  const groups = new Listing();
  const letters = new LetterCounts();
  const loadTopics = topicsLoader(name);
  const shown = {};
  // What takes a scan has polls of its own, which start once the queue is known and never delay its figures.
  let scans = null;
  const refresh = () => [refreshFigures, ...(scans ?? [])].forEach((again) => again());

  async function findStuck() {
    if (!shown.queue?.messagePage) return {};
    const [groupPage, retries] = await Promise.all(
      [groups.load("groups", name), shown.queue.may_manage && call("retries", { queue: name })]);
    return { groupPage, hasRetries: retries.any };
  }

  async function countLetters() {
    if (shown.queue?.messagePage && shown.queue.hasLetters) await letters.update(name, signal, show);
    else letters.clear();
  }

  function show(news) {
    const { queue, error, stuck, stuckError } = Object.assign(shown, news);
    scans ??= queue && [
      poll(signal, findStuck, (stuck, stuckError) => show({ stuck, stuckError }), { scans: true }),
      poll(signal, countLetters, () => show(), { scans: true }),
    ];
    const messageList = queue?.messagePage && messagesCard(queue, messages, refreshFigures);
    patch(root,
      heading(h("h1", {}, name, queue && queueBadges(queue)),
        queue && actions(queue, letters.get(name), stuck?.hasRetries, refresh)),
      status(queue, error),
      queue && routes(queue, sourcesOf(queue, letters.get(name))),
      queue?.statistics && [
        bridgeWarning(queue),
        consumerWarning(queue),
        queueTiles(queue),
        queue.redrive && redriveCard(queue, refresh),
        // In a dead-letter queue, the messages are what the user came for.
        queue.holds_dead_letters && messageList,
        stuckError ? !error && notice("warn", `groups and retries are unknown: ${stuckError.message}`)
                   : stuck?.groupPage && groupsCard(queue, stuck.groupPage, groups, scans[0]),
        charts(queue.activity.history),
        queue.bridges.length > 0 && bridgesCard(queue.bridges),
      ],
      queue && h("div", { class: "columns", "data-key": "columns" },
        queue.statistics && consumersCard(queue), limitsCard(queue), settingsCard(queue.options)),
      queue?.schedules && schedulesCard(queue.schedules),
      !queue?.holds_dead_letters && messageList);
  }

  const refreshFigures = poll(signal, () => loadQueue(name, messages, loadTopics),
    (latest, error) => show({ queue: unlessGone(latest, error), error }));
  return { refresh };
}
