// One queue: its counts, charts, redrive and messages.

import { call, poll } from "./api.js";
import * as changes from "./changes.js";
import { History } from "./charts.js";
import { h, patch } from "./dom.js";
import { CAUSES, NONE, STATES, bytes, count, depthOf, duration, size, time } from "./format.js";
import { openMessage } from "./message_dialog.js";
import { queueBadges } from "./queues_page.js";
import {
  Pager, badge, button, card, empty, facts, heading, notice, queueLink, status, table,
} from "./widgets.js";

const REDRIVE_ERRORS = {
  queue_deleted: "the destination was deleted; redrive again and name another queue",
  not_supported: "a FIFO queue accepts only messages with a group",
  queue_full: "the destination was full",
};

function actions(queue, refresh) {
  const action = (text, change, tone) => button(text, () => change(queue.name, refresh), tone);
  const { statistics, redrive } = queue;
  // Without the look right, the state is unknown and every change is offered.
  return queue.may_manage && h("div", { class: "actions" },
    (!statistics || (statistics.has_arrivals && redrive?.finished !== false)) && action("Redrive",
      changes.redrive),
    !statistics?.paused && action("Pause", changes.pause),
    (!statistics || statistics.paused) && action("Resume", changes.resume),
    action("Purge", changes.purge, "risky"));
}

const tiles = (statistics) => facts([
  ...Object.entries(STATES).map(([state, title]) => [title, count(statistics[state])]),
  ["Oldest", duration(statistics.oldest_age)],
  ["Size", size(statistics.bytes)],
], "tiles");

function redriveCard({ name, redrive, may_manage }, refresh) {
  const { moved, skipped, failed, total, finished, stopped, last_error } = redrive;
  return card("redrive",
    heading(h("h2", {}, finished ? `Last redrive${stopped ? " (stopped)" : ""}` : "Redrive in progress"),
      !finished && may_manage && button("Stop", () => changes.stopRedrive(name, refresh))),
    !finished && h("progress", { value: moved, max: total, "aria-label": "Progress of the redrive" }),
    facts([["Started", time(redrive.started)], ["Moved", `${count(moved)} of ${count(total)}`],
           ["Skipped", count(skipped)], ["Failed", count(failed)]]),
    last_error && notice("warn", `some messages stayed here: ${REDRIVE_ERRORS[last_error] ?? last_error}`));
}

const settingsCard = (options) => card("settings", heading(h("h2", {}, "Settings")), facts([
  ["Type", options.type === "fifo" ? "FIFO" : options.type],
  ["Durability", options.durability],
  ["Partitions", count(options.partitions)],
  ["Visibility timeout", duration(options.visibility_timeout)],
  ["Retention", options.retention ? duration(options.retention) : "unlimited"],
  ["Most messages", options.max_messages ? count(options.max_messages) : "unlimited"],
  ["Most attempts", options.max_receives ? count(options.max_receives) : "unlimited"],
  ["Dead-letter queue", options.dead_letter_queue ? queueLink(options.dead_letter_queue) : "none"],
]));

const failureOf = (message) => message.cause in CAUSES && [
  CAUSES[message.cause], message.source && [" in ", queueLink(message.source)],
  message.reason.size > 0 && h("div", { class: "muted clip" }, bytes(message.reason)),
];

const messageTable = (name, messages) => table([
  ["Message", (message) => h("button", {
    type: "button", class: "link", title: `Show message ${message.id} and why it is waiting`,
    onclick: () => openMessage(name, message.id),
  }, `…${message.id.slice(-8)}`)],
  ["State", (message) => badge(STATES[message.state], message.state)],
  ["Body", (message) => h("code", { class: "clip" }, message.body ? bytes(message.body) : NONE)],
  messages.some(failureOf) && ["Failure", failureOf],
  ["Receives", (message) => count(message.receive_count), "number optional"],
  ["Size", (message) => size(message.size), "number optional"],
  ["Sent", (message) => time(message.sent_at), "number optional"],
].filter(Boolean), messages, (message) => message.id);

export function queuePage(root, signal, name) {
  const history = new History();
  const pager = new Pager();
  let state = "";

  async function load() {
    const shown = state;
    const queue = await call("queue", { queue: name });
    if (!queue.statistics) return queue;
    // Finding the messages of one state can scan the whole queue, which is wasted if there are none.
    const page = shown && queue.statistics[shown] === "0"
      ? { messages: [] }
      : await call("messages", { queue: name, state: shown, after: pager.cursor });
    return { ...queue, ...page, shown };
  }

  function select(wanted) {
    state = wanted;
    pager.reset();
    refresh();
  }

  function messagesCard({ statistics, messages, next, shown }) {
    const tab = ([value, title]) => h("button", {
      type: "button", "aria-pressed": String(value === shown), onclick: () => select(value),
    }, title, " ", h("span", { class: "muted" }, count(value ? statistics[value] : depthOf(statistics))));
    return card("messages",
      heading(h("h2", {}, "Messages"), h("div", { class: "tabs", role: "group", "aria-label": "State" },
        [["", "All"], ...Object.entries(STATES)].map(tab))),
      messages.length > 0
        ? messageTable(name, messages)
        : empty(pager.cursor || next ? "No messages on this page" : `No messages${shown && " in this state"}`),
      pager.view(next, refresh));
  }

  const refresh = poll(signal, load, (latest, error) => {
    const queue = ["queue_not_found", "permission_denied"].includes(error?.code) ? null : latest;
    if (queue && !error) history.record([queue]);
    patch(root,
      heading(h("h1", {}, name, queue && queueBadges(queue)), queue && actions(queue, refresh)),
      status(queue, error),
      queue?.statistics && [
        tiles(queue.statistics),
        queue.redrive && redriveCard(queue, refresh),
        history.view(),
        messagesCard(queue),
      ],
      queue && settingsCard(queue.options));
  });
}
