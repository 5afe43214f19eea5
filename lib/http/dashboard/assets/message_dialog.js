// One message: why it is waiting, its content, and retrying or deleting it.

import { call, poll } from "./api.js";
import { cancelJob, deleteMessage, retryElsewhere } from "./changes.js";
import { h, patch } from "./dom.js";
import { CAUSES, STATES, bytes, count, indentedJson, plural, size, time, visible } from "./format.js";
import { goToMessage } from "./location.js";
import { retryTime } from "./message_rows.js";
import {
  CANNOT_CANCEL, button, facts, failureText, field, form, labeledTable, nameField, notice, openDialog,
  queueUrl, sentence, status, table, toast,
} from "./widgets.js";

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

function explanation(message) {
  const { holds, is_dead_letter, failure_cause, source_queue, last_error, expires_at } = message;
  const attempts = message.receives_before_death ?? message.failure_attempts;
  const reasons =
    holds.map(({ kind, until }) => `${HOLDS[kind] ?? kind}${until ? ` until ${time(until)}` : ""}.`);
  const section = (tone, title) => h("section", { class: `notice ${tone}`, "data-key": "why" },
    h("h3", {}, title), h("ul", {}, reasons.map((line) => h("li", {}, line))));
  if (is_dead_letter) {
    reasons.unshift([`${CAUSES[failure_cause]} in ${source_queue}`,
                     attempts > 0 && ` after ${plural(attempts, "attempt")}`,
                     last_error.size > 0 ? [": ", bytes(last_error)] : "."]);
    if (expires_at) {
      reasons.push(["It expires at ", time(expires_at), " unless it is retried, deleted or received."]);
    } else if (holds.length === 0) {
      reasons.push("It stays here until it is retried, deleted or received.");
    }
    return section("bad", "This is a dead letter");
  }
  if (holds.length === 0) {
    reasons.push("Nothing holds it back. It waits for a consumer, after any messages ahead.");
  }
  return section(holds.length > 0 ? "warn" : "good", "Why is this waiting?");
}

function bodyOf({ body }, isRaw, toggle) {
  const indented = body.text && !body.truncated && indentedJson(body.text);
  const shown = indented && !isRaw ? { ...body, text: indented } : body;
  return h("section", { "data-key": "Body" },
    h("h3", {}, "Body ", indented && h("button", { type: "button", class: "plain", onclick: toggle },
      isRaw ? "Format JSON" : "Show as sent")),
    h("pre", { tabindex: 0 },
      body.size > 0 ? bytes(shown, { multiline: true }) : h("span", { class: "muted" }, "(empty)")));
}

const part = (title, content) => h("section", { "data-key": title }, h("h3", {}, title), content);
const ifAny = (value) => value.size > 0 && bytes(value);

const details = (message) => [
  facts([
    ["State", !(message.is_dead_letter && message.status === "ready") && STATES[message.status]],
    ["SQS MessageId", message.sqs_message_id],
    ["Sent", time(message.sent_at)],
    ["First sent", message.first_sent_at && time(message.first_sent_at)],
    ["Expires", message.expires_at && time(message.expires_at)],
    ["Size", size(message.size)],
    ["Receives", count(message.receives_before_death ?? message.receive_count)],
    ["Receives in this queue",
     "receives_before_death" in message && message.receive_count > 0 && count(message.receive_count)],
    ["Priority", count(message.priority)],
    ["Subject", message.subject && bytes(message.subject)],
    ["Group", ifAny(message.group_id)],
    ["Unique key", ifAny(message.unique_key)],
    ["Reply to", ifAny(message.reply_to)],
    ["Correlation id", ifAny(message.correlation_id)],
    ["SQS deduplication id", ifAny(message.sqs_deduplication_id)],
    ["AWS trace header", ifAny(message.sqs_trace_header)],
    ["Last error", !message.is_dead_letter && ifAny(message.last_error)],
  ]),
  message.attributes.length > 0 && part("Attributes", table([
    ["Name", (attribute) => visible(attribute.name), "wrap"],
    ["Value", (attribute) => bytes(attribute.value), "wrap"],
  ], message.attributes, (attribute) => attribute.name)),
  message.failures.length > 0 && part("Failures", labeledTable([
    ["Time", (failure) => time(failure.at)],
    ["Queue", (failure) => failure.queue, "wrap"],
    ["Cause", (failure) => CAUSES[failure.cause]],
    ["Reason", (failure) => bytes(failure.error), "wrap"],
  ], message.failures, (failure) => failure.at)),
];

/** The URL of the message, without the search through which it was found. */
function linkTo(queue, id) {
  const url = new URL(`${queueUrl(queue)}?message=${id}`, location.href);
  return field("Link to this message",
    h("input", { name: "link", readonly: true, value: url.href, onclick: (event) => event.target.select() }));
}

/** Returns the dialog. `changed` gets the id after the message was retried or deleted. */
export function openMessage(queue, id, changed) {
  const content = h("div", { class: "stack" });
  const closed = new AbortController();
  const dialog = openDialog(["Message ", h("code", {}, visible(id))], "wide",
    button("Close", () => dialog.close(), "corner"), content);
  dialog.addEventListener("close", () => closed.abort());
  const shown = {};

  function finish() {
    dialog.close();
    changed(id);
  }

  async function retry(route) {
    if (shown.isBusy) return;
    show({ isBusy: true, failure: null });
    try {
      const reply = await call(route, { queue, id });
      toast(`The message is ready in ${reply.queue ?? queue} again.`);
      finish();
    } catch (error) {
      const failure = `the retry failed: ${failureText(error)}`;
      if (!dialog.open) toast(sentence(failure));
      show({ isBusy: false, failure });
    }
  }

  const actions = ({ may_manage, status: state, is_dead_letter, source_queue, ...message }) => may_manage &&
    h("div", { class: "actions", "data-key": "actions", "aria-busy": String(Boolean(shown.isBusy)) },
      state === "in_flight" ? button("Stop job", () => cancelJob(queue, id, finish), "risky") : [
        button("Delete", () => deleteMessage(queue, id, finish), "risky"),
        retryTime(message) && button("Retry now", () => retry("retry_now"), "primary"),
        is_dead_letter && button("Retry elsewhere", () => retryElsewhere(queue, id, finish)),
        message.may_return && button(`Retry in ${source_queue}`, () => retry("retry"), "primary"),
        !is_dead_letter && state === "parked" && button("Retry", () => retry("kick"), "primary"),
      ]);

  function show(changes) {
    const { message, error, failure, isRaw } = Object.assign(shown, changes);
    const isGone = error?.code === "message_not_found";
    if (isGone) closed.abort();
    patch(content,
      isGone ? notice("warn", "this message is no longer in the queue") : status(message, error),
      failure && notice("bad", failure),
      message && [
        !isGone && [explanation(message), actions(message), shown.isBusy && notice("warn", CANNOT_CANCEL)],
        bodyOf(message, isRaw, () => show({ isRaw: !isRaw })),
        details(message),
        linkTo(queue, message.id),
      ]);
  }

  poll(closed.signal, () => call("message", { queue, id }), (message, error) => show({ message, error }));
  return dialog;
}

/** Asks for an id, and opens that message in the queue or else in its dead-letter queue. */
export function findMessage({ name, options }) {
  async function queueOf(id) {
    const queues = [name, options.dead_letter_queue].filter(Boolean);
    for (const queue of queues) {
      try {
        await call("message", { queue, id });
        return queue;
      } catch (error) {
        if (error.code !== "message_not_found") throw error;
      }
    }
    throw new Error(`there is no message ${id} in ${queues.join(" or ")}`);
  }

  const input = nameField("Message id or SQS MessageId", { name: "message", required: true });
  const buttons =
    [button("Cancel", () => dialog.close()), h("button", { type: "submit", class: "primary" }, "Find")];
  const dialog = openDialog("Find a message", "", form(input, buttons, async ({ message }) => {
    const id = message.trim();
    const queue = await queueOf(id);
    if (!dialog.open) return;
    dialog.close();
    if (queue === name) goToMessage(id);
    else location.hash = `${queueUrl(queue)}?${new URLSearchParams({ message: id })}`;
  }));
}
