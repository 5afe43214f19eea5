// One message, and why it is waiting.

import { call, poll } from "./api.js";
import { h, patch } from "./dom.js";
import { CAUSES, STATES, bytes, count, size, time, visible } from "./format.js";
import { button, facts, notice, openDialog, status, table } from "./widgets.js";

const HOLDS = {
  queue_paused: "The queue is paused",
  window_closed: "The queue's delivery window is closed",
  in_flight_cap: "The queue has reached its limit of messages in flight",
  rate: "The queue has reached its rate limit",
  delayed: "The message is delayed",
  in_flight: "A consumer has received the message and holds its lease",
  parked: "The message is parked until it is kicked",
  expired: "The message has expired and is about to be removed",
  group_leased: "Another message of its group is in flight",
  group_delayed: "The first message of its group waits for a retry",
  group_cap: "Its group has reached its limit of messages in flight",
  group_rate: "Its group has reached its rate limit",
  group_paused: "Its group is paused",
  group_parked: "Its group is parked",
  group_order: "Earlier messages of its group come first",
};

function explanation(holds) {
  const reasons =
    holds.map(({ kind, until }) => `${HOLDS[kind] ?? kind}${until ? ` until ${time(until)}` : ""}.`);
  if (holds.length === 0) {
    reasons.push("Nothing holds it back. It waits for a consumer, after any messages ahead.");
  }
  return h("section", { class: `notice ${holds.length > 0 ? "warn" : "good"}`, "data-key": "why" },
    h("h3", {}, "Why is this waiting?"), h("ul", {}, reasons.map((reason) => h("li", {}, reason))));
}

const part = (title, content) => h("section", { "data-key": title }, h("h3", {}, title), content);
const ifAny = (value) => value.size > 0 && bytes(value);

const details = (message) => [
  facts([
    ["State", STATES[message.state]],
    ["Sent", time(message.sent_at)],
    ["Expires", message.expires_at && time(message.expires_at)],
    ["Size", size(message.size)],
    ["Receives", count(message.receive_count)],
    ["Priority", count(message.priority)],
    ["Group", ifAny(message.group)],
    ["Reply to", ifAny(message.reply_to)],
    ["Correlation id", ifAny(message.correlation_id)],
    ["Last error", ifAny(message.reason)],
  ]),
  part("Body", h("pre", { tabindex: 0 },
    message.body.size > 0 ? bytes(message.body, { multiline: true }) : h("span", { class: "muted" },
      "(empty)"))),
  message.attributes.length > 0 && part("Attributes", table([
    ["Name", (attribute) => visible(attribute.name)],
    ["Value", (attribute) => bytes(attribute.value), "wrap"],
  ], message.attributes, (attribute) => attribute.name)),
  message.history.length > 0 && part("Failures", table([
    ["Time", (failure) => time(failure.at)],
    ["Queue", (failure) => failure.queue],
    ["Cause", (failure) => CAUSES[failure.cause]],
    ["Reason", (failure) => bytes(failure.reason), "wrap"],
  ], message.history, (failure) => failure.at)),
];

export function openMessage(queue, id) {
  const content = h("div", { class: "stack" });
  const closed = new AbortController();
  const dialog = openDialog(["Message ", h("code", {}, id)], "wide",
    button("Close", () => dialog.close(), "corner"), content);
  dialog.addEventListener("close", () => closed.abort());
  poll(closed.signal, () => call("message", { queue, id }), (message, error) => {
    const isGone = error?.code === "message_not_found";
    if (isGone) closed.abort();
    patch(content,
      isGone ? notice("warn", "this message is no longer in the queue") : status(message, error),
      message && [!isGone && explanation(message.holds), details(message)]);
  });
}
