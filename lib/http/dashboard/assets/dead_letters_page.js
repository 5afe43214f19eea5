// The dead-letter queues, the fullest first.

import { call, poll } from "./api.js";
import { redrive } from "./changes.js";
import { h, patch } from "./dom.js";
import { count, depthOf, duration } from "./format.js";
import { LetterCounts, mayRedrive, sourcesOf } from "./letter_sources.js";
import { narrowLabel } from "./message_rows.js";
import { loadOverview, queueBadges } from "./queues_page.js";
import {
  Pager, button, card, empty, heading, queueLink, queueUrl, searchLink, status, table,
} from "./widgets.js";

export function deadLettersPage(root, signal) {
  const pager = new Pager();
  const letters = new LetterCounts();
  const redrives = new Map();
  const shown = {};
  let recount;

  const offersRedrive = (queue) => queue.may_manage && (!queue.statistics ||
    mayRedrive({ ...queue, redrive: redrives.get(queue.name) }, letters.get(queue.name)));
  const columns = [
    ["Dead-letter queue", (queue) =>
      [queueLink(queue.name), queueBadges({ ...queue, holds_dead_letters: false })], "name"],
    ["Sources", (queue) => sourcesOf(queue, letters.get(queue.name)), "wrap line"],
    ["Messages", (queue) => [count(queue.statistics && depthOf(queue.statistics)), narrowLabel(" in all")],
     "number"],
    ["Oldest", (queue) => duration(queue.statistics?.oldest_age), "number optional"],
    ["Actions", (queue) => h("div", { class: "actions" },
      queue.may_look && searchLink(queue.name),
      offersRedrive(queue) &&
        button("Redrive", () => redrive(queue, () => (location.hash = queueUrl(queue.name))))),
     "number"],
  ];

  async function countLetters() {
    for (const { name, may_look, statistics } of shown.data.queues) {
      if (signal.aborted || !may_look || depthOf(statistics) === 0n) {
        letters.delete(name);
        continue;
      }
      redrives.set(name, (await call("queue", { queue: name }).catch(() => null))?.redrive);
      await letters.update(name, signal, show);
    }
  }

  function show(changes) {
    const { data, error } = Object.assign(shown, changes);
    if (data) recount ??= poll(signal, countLetters, () => show(), { scans: true });
    patch(root,
      heading(h("h1", {}, "Dead letters"),
        h("span", { class: "muted" }, "Open a queue to see why each message failed.")),
      status(data, error),
      data && card("queues",
        data.queues.length > 0
          ? h("div", { class: "rows" }, table(columns, data.queues, (queue) => queue.name))
          : empty("No dead-letter queues", "None of the queues that you can see is one."),
        pager.view(data.next, refresh)));
  }

  const load = () => loadOverview({ dead_letters: "true", offset: pager.cursor });
  const refresh = poll(signal, load, (data, error) => show({ data, error }));
}
