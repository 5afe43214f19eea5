// The dead-letter queues, the fullest first.

import { poll } from "./api.js";
import { redrive } from "./changes.js";
import { h, patch } from "./dom.js";
import { count, depthOf, duration } from "./format.js";
import { loadOverview, queueBadges } from "./queues_page.js";
import {
  Pager, button, card, empty, heading, queueLink, queueUrl, searchLink, sourceLinks, status, table,
} from "./widgets.js";

const COLUMNS = [
  ["Dead-letter queue", (queue) =>
    [queueLink(queue.name), queueBadges({ ...queue, holds_dead_letters: false })], "name"],
  ["Receives from", (queue) => sourceLinks(queue.sources), "wrap optional"],
  ["Messages", (queue) => count(queue.statistics && depthOf(queue.statistics)), "number"],
  ["Oldest", (queue) => duration(queue.statistics?.oldest_age), "number optional"],
  ["Actions", (queue) => h("div", { class: "actions" },
    queue.may_look && searchLink(queue.name, "primary"),
    queue.may_manage && queue.statistics?.ready !== "0" &&
      button("Redrive", () => redrive(queue.name, () => (location.hash = queueUrl(queue.name))))),
   "number line"],
];

export function deadLettersPage(root, signal) {
  const pager = new Pager();
  const load = () => loadOverview({ dead_letters: "true", offset: pager.cursor });
  const refresh = poll(signal, load, (data, error) => patch(root,
    heading(h("h1", {}, "Dead letters"),
      h("span", { class: "muted" }, "Open a queue to see why each message failed.")),
    status(data, error),
    data && card("queues",
      data.queues.length > 0
        ? h("div", { class: "rows" }, table(COLUMNS, data.queues, (queue) => queue.name))
        : empty("No dead-letter queues", "None of the queues that you can see is one."),
      pager.view(data.next, refresh))));
}
