// The topics, and the queues that subscribe to each.

import { call, poll } from "./api.js";
import { h, patch } from "./dom.js";
import { count, duration } from "./format.js";
import { currentLocation } from "./location.js";
import { queueBadges, statesOf } from "./queues_page.js";
import {
  Pager, badge, card, empty, heading, labeledTable, queueLink, status, subjectPrefixes,
} from "./widgets.js";

function subscriberFigures(queue) {
  const { ready, in_flight, delayed } = statesOf(queue);
  const { oldest_age } = queue.statistics;
  return h("div", { class: "muted" }, [
    `${count(ready)} ready`,
    `${count(in_flight)} in flight`,
    delayed > 0 && `${count(delayed)} delayed`,
    oldest_age != null && `oldest ${duration(oldest_age)}`.replaceAll(" ", "\u00a0"),
  ].filter(Boolean).join(" · "));
}

const subscriber = ({ queue, subjects, figures }) => h("div", { class: "subscriber", "data-key": queue },
  queueLink(queue), subjectPrefixes(subjects),
  figures && [" ", queueBadges(figures), subscriberFigures(figures)]);

const COLUMNS = [
  ["Topic", (topic) => [
    topic.name, " ",
    topic.matches_nobody &&
      badge("matches nobody", "warn", "At least half of its latest messages matched no subscriber"),
    topic.type === "fifo" && badge("FIFO"),
    topic.placement === "spread" && badge("spread"),
    topic.failure && badge("unavailable", "bad", topic.failure.message),
  ], "name"],
  ["Subscribers", ({ subscriptions }) => (subscriptions.length > 0
    ? subscriptions.map(subscriber)
    : badge("none", "warn", "Published messages are stored nowhere")), "wrap"],
  ["Published", (topic) => count(topic.published), "number"],
  ["Unmatched", (topic) => count(topic.unmatched), "number"],
];

export function topicsPage(root, signal) {
  const pager = new Pager();
  const { prefix = "" } = currentLocation().parameters;
  const load = () => call("topics", { prefix, after: pager.cursor });
  const refresh = poll(signal, load, (data, error) => patch(root,
    heading(h("h1", {}, "Topics"),
      h("span", { class: "muted" }, "Each subscriber gets a copy of the messages that it matches.")),
    status(data, error),
    prefix && h("p", { class: "routes muted", "data-key": "prefix" },
      "Names that start with ", h("code", {}, prefix), " · ", h("a", { href: "#/topics" }, "All topics")),
    data && card("topics",
      data.topics.length > 0
        ? labeledTable(COLUMNS, data.topics, (topic) => topic.name)
        : empty("No topics", "Create one with ", h("code", {}, "peerq topic create NAME"), "."),
      pager.view(data.next, refresh))));
}
