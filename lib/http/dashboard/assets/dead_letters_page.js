// The dead-letter queues.

import { call, poll } from "./api.js";
import { redrive } from "./changes.js";
import { h, patch } from "./dom.js";
import { count, depthOf, duration } from "./format.js";
import { queueBadges } from "./queues_page.js";
import { Pager, button, card, empty, heading, queueLink, queueUrl, status, table } from "./widgets.js";

const PAGE_SIZE = 50;
const SOURCES_SHOWN = 4;
// The search reads the options of every queue, so its result is reused for this many times its duration.
const SEARCH_REUSE = 50;

/** Returns a map from each dead-letter queue to some of its sources. */
async function search(signal) {
  const sources = new Map();
  for (let after = ""; after !== null && !signal.aborted;) {
    const found = await call("dead_letter_queues", { after });
    for (const [name, queues] of Object.entries(found.sources)) {
      sources.set(name, [...(sources.get(name) ?? []), ...queues]);
    }
    after = found.next;
  }
  return sources;
}

const sourceLinks = (names) => [
  names.slice(0, SOURCES_SHOWN).map((name, index) => [index > 0 && ", ", queueLink(name)]),
  names.length > SOURCES_SHOWN && " and others",
];

const columns = (sources) => [
  ["Dead-letter queue", (queue) => [queueLink(queue.name), queueBadges(queue)], "name"],
  ["Receives from", (queue) => sourceLinks(sources.get(queue.name)), "wrap optional"],
  ["Messages", (queue) => count(queue.statistics && depthOf(queue.statistics)), "number"],
  ["Oldest", (queue) => duration(queue.statistics?.oldest_age), "number optional"],
  ["Action", (queue) => queue.may_manage && queue.statistics?.ready !== "0" &&
    button("Redrive", () => redrive(queue.name, () => (location.hash = queueUrl(queue.name)))), "number"],
];

export function deadLettersPage(root, signal) {
  const pager = new Pager();
  let sources;
  let searchAgainAt = 0;

  async function load() {
    const start = performance.now();
    if (start >= searchAgainAt) {
      sources = await search(signal);
      searchAgainAt = start + SEARCH_REUSE * (performance.now() - start);
    }
    const rest = [...sources.keys()].filter((name) => name > pager.cursor).sort();
    const names = rest.slice(0, PAGE_SIZE);
    const next = rest.length > PAGE_SIZE && names.at(-1);
    return { sources, next, ...(await call("statistics", { names: names.join(",") })) };
  }

  const refresh = poll(signal, load, (data, error) => patch(root,
    heading(h("h1", {}, "Dead letters"),
      h("span", { class: "muted" }, "Open a queue to see why each message failed.")),
    status(data, error),
    data && card("queues",
      data.queues.length > 0
        ? table(columns(data.sources), data.queues, (queue) => queue.name)
        : empty("No dead-letter queues", "None of the queues that you can see has one."),
      pager.view(data.next, refresh))));
}
