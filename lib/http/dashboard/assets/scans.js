// Scans of dead letters. The server does one short step for each call, and keeps nothing in between.

import { call } from "./api.js";

const MESSAGES_PER_PAGE = 25;
const GROUPS_KEPT = 1000;

// The scans of a tab take turns, so that two of them load the server no more than one does.
let lastStep = Promise.resolve();

function takeTurn(step) {
  lastStep = lastStep.then(step, step);
  return lastStep;
}

/** A subclass has `step`, which makes one call, and `add`, which takes its reply. */
class Scan {
  /** "stopped", "running" or "done". A scan that has stopped, with an `error` or not, can start again. */
  state = "stopped";
  error = null;
  /** The last reply, with `snapshot`, `next`, `examined` and `total`. */
  progress = null;
  #stopped = new AbortController();
  #query;
  #changed;

  /** `query` has the queue, the filter and perhaps a cursor. `changed` is called after each step. */
  constructor(query, changed) {
    this.#query = query;
    this.#changed = changed;
  }

  /** Whether the scan has all that it needs, even if there are more messages. */
  get isFull() {
    return false;
  }

  async start() {
    if (this.state !== "stopped") return;
    this.#stopped = new AbortController();
    this.state = "running";
    this.error = null;
    const { signal } = this.#stopped;
    while (this.state === "running" && !signal.aborted) {
      const query = { ...this.#query, cursor: this.progress?.next ?? this.#query.cursor };
      try {
        const reply = await takeTurn(() => this.step(query, signal));
        if (signal.aborted) return;
        this.progress = reply;
        this.add(reply);
        if (!reply.next || this.isFull) this.state = "done";
      } catch (error) {
        if (signal.aborted) return;
        this.error = error;
        this.state = "stopped";
      }
      this.#changed();
    }
  }

  stop() {
    this.#stopped.abort();
    if (this.state === "running") this.state = "stopped";
  }
}

/** Finds one page of messages, newest first. */
export class PageScan extends Scan {
  messages = [];

  get isFull() {
    return this.messages.length >= MESSAGES_PER_PAGE;
  }

  step(query, signal) {
    const limit = String(MESSAGES_PER_PAGE - this.messages.length);
    return call("search_dead_letters", { ...query, limit }, signal);
  }

  add(reply) {
    this.messages.push(...reply.messages);
  }
}

export const groupKey = ({ cause, reason }) => `${cause} ${reason}`;

/** Counts the messages, in all and for each cause and reason, and for each source queue. */
export class CountScan extends Scan {
  matched = 0;
  groups = [];
  /** There were too many reasons to count them all, so the count of a group is a lower bound. */
  hasOthers = false;
  #byKey = new Map();
  #bySource = new Map();

  step(query, signal) {
    return call("count_dead_letters", query, signal);
  }

  add(reply) {
    this.matched += Number(reply.matched);
    this.hasOthers ||= reply.other !== "0";
    for (const { queue, count } of reply.sources)
      this.#bySource.set(queue, (this.#bySource.get(queue) ?? 0) + Number(count));
    for (const group of reply.groups) {
      const known = this.#byKey.get(groupKey(group)) ?? { ...group, count: 0 };
      if (Number(group.newest) > Number(known.newest)) known.newest = group.newest;
      known.count += Number(group.count);
      this.#byKey.set(groupKey(group), known);
    }
    // Sorting after every step would make groups of a similar size swap places under the pointer.
    if (!reply.next || this.groups.length < this.#byKey.size) {
      this.groups = [...this.#byKey.values()].sort((first, second) => second.count - first.count);
      for (const rare of this.groups.splice(GROUPS_KEPT)) {
        this.#byKey.delete(groupKey(rare));
        this.hasOthers = true;
      }
    }
  }

  /** Pairs of a queue and its count, the largest first. */
  get sources() {
    return [...this.#bySource].sort((first, second) => second[1] - first[1]);
  }

  countOf(group) {
    return this.#byKey.get(groupKey(group))?.count ?? 0;
  }
}
