// The dialogs that change a queue or one of its messages. Each calls `refresh` after its change.

import { call } from "./api.js";
import { h, patch } from "./dom.js";
import { CAUSES, bytes, count, plural } from "./format.js";
import { sourceCounts } from "./letter_sources.js";
import { CountScan } from "./scans.js";
import { confirmChange, field, nameField } from "./widgets.js";

/** Asks, and then makes the call `route` with `fixed` and the dialog's `fields`. `report` gets the reply. */
const change = (route, fixed, refresh, { text, fields, report, ...dialog }) => confirmChange({
  ...dialog,
  content: [h("p", {}, text), fields],
  run: async (values) => {
    const reply = await call(route, { ...fixed, ...values });
    refresh();
    return report(reply);
  },
});

export const pause = ({ name }, refresh) => change("pause", { queue: name }, refresh, {
  title: `Pause “${name}”?`,
  text: "Consumers get no messages until the queue is resumed. Producers can still send.",
  verb: "Pause",
  report: () => `Paused ${name}.`,
});

export const resume = ({ name }, refresh) => change("resume", { queue: name }, refresh, {
  title: `Resume “${name}”?`,
  text: "Consumers get the queue's messages again.",
  verb: "Resume",
  report: () => `Resumed ${name}.`,
});

export const purge = ({ name }, refresh) => change("purge", { queue: name }, refresh, {
  title: `Purge “${name}”?`,
  text: "This deletes all of the queue's messages, including those in flight. It cannot be undone.",
  fields: nameField("Type the name of the queue to confirm",
    { name: "confirm", required: true, pattern: name.replaceAll(".", "\\."), title: name }),
  verb: "Purge",
  tone: "danger",
  report: (reply) => `Purged ${plural(reply.purged, "message")} from ${name}.`,
});

export const retryAllNow = ({ name }, refresh) => change("retry_all_now", { queue: name }, refresh, {
  title: `Retry the failed jobs of “${name}” now?`,
  text: "This ends their retry delays. They keep their attempts, and delays that a sender set stay.",
  verb: "Retry now",
  report: (reply) => `Ended ${plural(reply.retried, "retry delay")} in ${name}.`,
});

export function redrive({ name, may_look }, refresh) {
  const sources = h("p", { class: "sources" });
  const choice = h("select", { name: "source" });
  const letters = new CountScan({ queue: name }, () => {
    patch(sources, letters.matched > 0 && ["They failed in ", sourceCounts(letters, String), "."]);
    patch(choice, h("option", { value: "" }, "Any"), letters.sources.map(([value, number]) =>
      h("option", { value, "data-key": value }, `${value} (${count(number)})`)));
  });
  const dialog = change("redrive", { queue: name }, refresh, {
    title: `Redrive “${name}”?`,
    text: "This moves the dead letters that are ready now back to the queues that they came from.",
    fields: [
      may_look && [sources, field("Source", choice)],
      field("Cause", h("select", { name: "cause" }, h("option", { value: "" }, "Any"),
        Object.entries(CAUSES).map(([value, text]) => h("option", { value }, text)))),
      nameField("Move them to another queue (optional)", { name: "target" }),
      field("Most messages per second (optional)", h("input", { name: "rate", type: "number", min: 1 })),
    ],
    verb: "Redrive",
    report: () => `Started the redrive of ${name}.`,
  });
  dialog.addEventListener("close", () => letters.stop());
  if (may_look) letters.start();
}

export const stopRedrive = ({ name }, refresh) => change("stop_redrive", { queue: name }, refresh, {
  title: `Stop the redrive of “${name}”?`,
  text: "Messages that have not moved yet stay in this queue.",
  verb: "Stop",
  report: () => `Stopped the redrive of ${name}.`,
});

export const resumeGroup = ({ name }, { key, group_id, parked }, refresh) =>
  change(parked ? "unpark_group" : "resume_group", { queue: name, group: key }, refresh, {
    title: ["Resume the group “", bytes(group_id), "”?"],
    text: parked ? "Its first message gets all its attempts again."
                 : "Consumers get the group's messages again.",
    verb: "Resume",
    report: () => `Resumed a group of ${name}.`,
  });

export const deleteMessage = (queue, id, refresh) => change("cancel", { queue, id }, refresh, {
  title: "Delete this message?",
  text: `This removes the message from “${queue}”. It cannot be undone.`,
  verb: "Delete",
  tone: "danger",
  report: () => `Deleted the message from ${queue}.`,
});

export const cancelJob = (queue, id, refresh) => change("cancel", { queue, id, running: "true" }, refresh, {
  title: "Stop this running job?",
  text: `This removes the message from “${queue}”. Its consumer finds out when it next extends the lease.`,
  verb: "Stop and delete",
  tone: "danger",
  report: () => `Deleted the message from ${queue}.`,
});

export const retryElsewhere = (queue, id, refresh) => change("retry", { queue, id }, refresh, {
  title: "Retry this message in another queue?",
  text: `This sends the message to the queue that you name, and removes it from “${queue}”.`,
  fields: nameField("Queue", { name: "target", required: true }),
  verb: "Retry",
  report: (reply) => `The message is ready in ${reply.queue}.`,
});
