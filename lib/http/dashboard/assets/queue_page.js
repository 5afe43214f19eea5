// One queue: its counts, history, redrive, groups and messages.

import { call, poll } from "./api.js";
import { bridgesCard } from "./bridges.js";
import * as changes from "./changes.js";
import { charts } from "./charts.js";
import { h, patch } from "./dom.js";
import { STATES, bytes, count, depthOf, duration, parkedOf, size, time } from "./format.js";
import { goToMessage } from "./location.js";
import { findMessage } from "./message_dialog.js";
import { COLUMN, hasFailed, messageRows, shortId } from "./message_rows.js";
import {
  bridgeWarning, consumerWarning, consumersCard, limitsCard, routes, schedulesCard, settingsCard,
} from "./queue_cards.js";
import { queueBadges } from "./queues_page.js";
import {
  Pager, badge, button, card, empty, facts, heading, notice, parkedSearchLink, searchLink, sourceLinks,
  status, table, tabs, tiles,
} from "./widgets.js";

const TOPICS_AGE_MAX = 60000;
const REDRIVE_ERRORS = {
  queue_deleted: "the destination was deleted; redrive again and name another queue",
  not_supported: "a FIFO queue accepts only messages with a group",
  queue_full: "the destination was full",
};

function actions(queue, refresh) {
  const action = (text, change, tone) => button(text, () => change(queue.name, refresh), tone);
  const { statistics, redrive } = queue;
  // Without its figures, the state is unknown and every change is offered.
  return queue.may_manage && h("div", { class: "actions" },
    (!statistics || (statistics.arrived > 0 && redrive?.finished !== false)) && action("Redrive",
      changes.redrive),
    queue.may_look && (!statistics || statistics.delayed > 0 || statistics.held > 0) &&
      action("Retry now", changes.retryAllNow),
    !statistics?.paused && action("Pause", changes.pause),
    (!statistics || statistics.paused) && action("Resume", changes.resume),
    action("Purge", changes.purge, "risky"));
}

const queueTiles = ({ statistics, activity }) => tiles([
  [activity.holds_dead_letters ? "Dead letters" : "Ready", count(statistics.ready),
   activity.holds_dead_letters ? statistics.ready > 0 && "bad" : activity.backlog && "warn",
   statistics.held > 0 ? `${count(statistics.held)} held by their groups`
                       : activity.sources?.length > 0 && ["from ", sourceLinks(activity.sources)]],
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
      !finished && may_manage && button("Stop", () => changes.stopRedrive(name, refresh))),
    !finished && h("progress", { value: moved, max: total, "aria-label": "Progress of the redrive" }),
    facts([["Started", time(redrive.started_at)], ["Moved", `${count(moved)} of ${count(total)}`],
           ["Skipped", count(skipped)], ["Failed", count(failed)]]),
    last_error && notice("warn", `some messages stayed here: ${REDRIVE_ERRORS[last_error] ?? last_error}`));
}

/** A message that a redrive has moved keeps its failure, but is no longer a dead letter. */
const stateBadge = (queue, { status: state, source_queue: source }) =>
  (state === "ready" && queue.activity.holds_dead_letters && source && source !== queue.name
    ? badge("Dead letter", "bad") : badge(STATES[state], state));

const messageTable = (queue, messages) => messageRows([
  ["Message", (message) => h("button", {
    type: "button", class: "link", title: `Show message ${message.id} and why it is waiting`,
    onclick: () => goToMessage(message.id),
  }, shortId(message)), "id"],
  ["State", (message) => stateBadge(queue, message)],
  messages.some(hasFailed) && COLUMN.failure,
  COLUMN.body,
  COLUMN.receives,
  ["Size", (message) => size(message.size), "number detail"],
  ["Sent", (message) => time(message.sent_at), "number detail"],
], messages);

const groupState = (group) => [
  group.parked && badge("parked", "bad"),
  group.paused && badge("paused", "warn"),
  group.held_until && badge("waits for a retry", "delayed", `Until ${time(group.held_until)}`),
  !group.parked && !group.paused && !group.held_until && badge("active"),
];

const groupTable = (queue, groups, refresh) => table([
  ["Group", (group) => bytes(group.group_id), "name"],
  ["State", groupState],
  ["Messages", (group) => count(group.messages), "number"],
  ["In flight", (group) => count(group.in_flight), "number optional"],
  queue.may_manage && ["Action", (group) => (group.parked || group.paused) &&
    button("Resume", () => changes.resumeGroup(queue.name, group, refresh)), "number"],
].filter(Boolean), groups, (group) => group.key);

/** A paged list that can be limited to one state. */
class Listing {
  pager = new Pager();
  /** Null until the user has chosen. */
  state = null;

  async load(route, queue, state) {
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

export function queuePage(root, signal, name) {
  const messages = new Listing();
  const groups = new Listing();
  let subscriptions = null;

  /** The server has to search all topics, so this is not repeated at each refresh. */
  async function loadTopics() {
    if (!subscriptions || performance.now() - subscriptions.at > TOPICS_AGE_MAX) {
      const { topics } = await call("subscriptions", { queue: name }).catch((error) => {
        // The leader may run a release that has no topics.
        if (error.code !== "not_supported") throw error;
        return { topics: [] };
      });
      subscriptions = { topics, at: performance.now() };
    }
    return subscriptions.topics;
  }

  function loadMessages(statistics) {
    const state = messages.state ?? "";
    // Finding the messages of one state can scan the whole queue, which is wasted if there are none.
    return state && statistics[state] === "0" ? { state, messages: [] }
                                              : messages.load("messages", name, state);
  }

  async function load() {
    const queue = await call("queue", { queue: name });
    queue.topics = await loadTopics();
    const { statistics, may_look } = queue;
    if (!statistics) return queue;
    const [activity, messagePage, groupPage, schedules] = await Promise.all([
      call("activity", { queue: name }),
      may_look && loadMessages(statistics),
      may_look && groups.load("groups", name, groups.state ?? (statistics.parked_groups > 0 ? "parked" : "")),
      may_look && statistics.missing_shards.length === 0 && call("schedules", { queue: name }),
    ]);
    const { backlog, holds_dead_letters } = activity;
    return { ...queue, backlog, holds_dead_letters, activity, messagePage, groupPage, schedules };
  }

  function messagesCard(queue) {
    const { statistics, messagePage: { messages: listed, next, state } } = queue;
    const choices = Object.entries(STATES).map(([value, title]) => [value, title, statistics[value]]);
    const hasDeadLetters =
      queue.holds_dead_letters || listed.some((message) => "receives_before_death" in message);
    return card("messages",
      heading(h("h2", {}, "Messages"),
        h("div", { class: "tools" }, button("Find by id", () => findMessage(queue), "plain"),
          statistics.parked > 0 && parkedSearchLink(name),
          hasDeadLetters && searchLink(name, "primary")),
        messages.tabs([["", "All", depthOf(statistics)], ...choices], state, refresh)),
      listed.length > 0 ? messageTable(queue, listed)
        : empty(messages.pager.cursor || next ? "No messages on this page"
                                              : `No messages${state && " in this state"}`),
      messages.pager.view(next, refresh));
  }

  function groupsCard(queue) {
    const { statistics, groupPage: { groups: listed, next, state } } = queue;
    const choices = [["", "All"], ["parked", "Parked", statistics.parked_groups],
                     ["paused", "Paused", statistics.paused_groups]];
    return (listed.length > 0 || state || groups.pager.cursor) && card("groups",
      heading(h("h2", {}, "Groups"), groups.tabs(choices, state, refresh)),
      listed.length > 0 ? groupTable(queue, listed, refresh) : empty("No such groups"),
      groups.pager.view(next, refresh));
  }

  const refresh = poll(signal, load, (latest, error) => {
    const queue = ["queue_not_found", "permission_denied"].includes(error?.code) ? null : latest;
    // In a dead-letter queue, the messages are what the user came for.
    const messagesComeFirst = queue?.holds_dead_letters;
    patch(root,
      heading(h("h1", {}, name, queue && queueBadges(queue)), queue && actions(queue, refresh)),
      status(queue, error),
      queue && routes(queue),
      queue?.statistics && [
        bridgeWarning(queue),
        consumerWarning(queue),
        queueTiles(queue),
        queue.redrive && redriveCard(queue, refresh),
        queue.messagePage && messagesComeFirst && messagesCard(queue),
        queue.groupPage && groupsCard(queue),
        charts(queue.activity.history),
        queue.bridges.length > 0 && bridgesCard(queue.bridges),
      ],
      queue && h("div", { class: "columns", "data-key": "columns" },
        queue.statistics && consumersCard(queue), limitsCard(queue), settingsCard(queue.options)),
      queue?.schedules && schedulesCard(queue.schedules),
      queue?.messagePage && !messagesComeFirst && messagesCard(queue));
  });
  return { refresh };
}
