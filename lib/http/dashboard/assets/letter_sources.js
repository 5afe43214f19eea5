// Where the letters of a dead-letter queue have failed. Only a scan can tell.

import { h } from "./dom.js";
import { count, plural } from "./format.js";
import { CountScan } from "./scans.js";
import { commas, queueLink, searchUrl } from "./widgets.js";

const SOURCES_SHOWN = 4;
const LETTERS_COUNTED = 10_000;

/** A page repeats this scan by itself, so it reads only the newest letters of a large queue. */
class NewestLetters extends CountScan {
  get isFull() {
    return this.matched >= LETTERS_COUNTED;
  }
}

/** The latest `CountScan` of each queue. The first shows while it runs, and a later one once it ends. */
export class LetterCounts extends Map {
  update(queue, signal, changed) {
    const scan = new NewestLetters({ queue }, () => {
      if (signal.aborted) return scan.stop();
      if (scan.state !== "running" || this.get(queue)?.state !== "done") this.set(queue, scan);
      changed();
    });
    return scan.start();
  }
}

/** The sources of a `CountScan` with their counts. A plus sign marks a count that may be too low. */
export const sourceCounts = ({ sources, state, progress }, link, limit = Infinity) => [
  commas(sources.slice(0, limit).map(([name, number]) =>
    [link(name), `\u00a0(${count(number)}${state === "done" && !progress.next ? "" : "+"})`])),
  sources.length > limit && ` and ${plural(sources.length - limit, "more queue")}`,
];

/** Names the queues in which the letters failed. Without a count, it names those that send theirs here. */
export function sourcesOf({ name, sources = [] }, letters) {
  const link = (source) => h("a", { href: searchUrl(name, `?source=${source}`) }, source);
  if (letters?.matched > 0) return ["Failed in ", sourceCounts(letters, link, SOURCES_SHOWN)];
  return sources.length > 0 && [
    "Dead-letter queue of ", commas(sources.slice(0, SOURCES_SHOWN).map(queueLink)),
    sources.length > SOURCES_SHOWN && " and others",
  ];
}

/** Whether a redrive would move anything. Without a count, because of a lack of rights or an error, it may. */
export const mayRedrive = ({ statistics, may_look, holds_dead_letters, redrive }, letters) =>
  statistics.ready > 0 && redrive?.finished !== false &&
  (may_look && !letters?.error ? letters?.matched > 0 : holds_dead_letters);
