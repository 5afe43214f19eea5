// What the lists of messages share.

import { h } from "./dom.js";
import { CAUSES, NONE, bytes, count } from "./format.js";
import { goToMessage, urlWith } from "./location.js";
import { queueLink, table } from "./widgets.js";

export const shortId = (message) => `…${message.id.slice(-8)}`;

export function messageLink(message) {
  function onclick(event) {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    goToMessage(message.id);
  }
  const href = urlWith({ message: message.id });
  return h("a", { class: "link", href, title: `Show message ${message.id}`, onclick }, shortId(message));
}

export const hasFailed = (message) => message.failure_cause in CAUSES || message.last_error.size > 0;

/** When the retry delay of the message ends, if it has one. In a FIFO queue, the delay holds its group. */
export const retryTime = ({ may_wait_for_retry, due_at, holds }) =>
  may_wait_for_retry && (due_at ?? holds?.find(({ kind }) => kind === "group_delayed")?.until);

/** Stands in for the title of a column on a narrow screen, where rows have no columns. */
export const narrowLabel = (text) => h("span", { class: "narrow-only" }, text);

export const failureOf = (message) => [
  CAUSES[message.failure_cause], message.source_queue && [" in ", queueLink(message.source_queue)],
  message.last_error.size > 0 && h("div", { class: "muted clip" }, bytes(message.last_error)),
];

function receivesOf(message) {
  const receives = message.receives_before_death ?? message.receive_count;
  return [count(receives), narrowLabel(receives === 1 ? " receive" : " receives")];
}

export const COLUMN = {
  failure: ["Failure", failureOf, "wrap text line"],
  body: ["Body", ({ body }) => h("code", { class: "clip" }, body ? bytes(body) : NONE), "wrap text line"],
  receives: ["Receives", receivesOf, "number detail"],
};

/** Columns that are false are left out. */
export const messageRows = (columns, messages) => h("div", { class: "rows", "data-key": "rows" },
  table(columns.filter(Boolean), messages, (message) => message.id));
