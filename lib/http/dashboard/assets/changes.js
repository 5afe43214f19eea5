// The dialogs that change a queue. Each calls `refresh` after its change.

import { call } from "./api.js";
import { h } from "./dom.js";
import { CAUSES, bytes, plural } from "./format.js";
import { confirmChange, field } from "./widgets.js";

/** Returns the `run` function of a dialog. */
const changing = (name, queue, refresh, report) => async (fields) => {
  const reply = await call(name, { queue, ...fields });
  refresh();
  return report(reply);
};

export const pause = (queue, refresh) => confirmChange({
  title: `Pause “${queue}”?`,
  content: h("p", {}, "Consumers get no messages until the queue is resumed. Producers can still send."),
  verb: "Pause",
  run: changing("pause", queue, refresh, () => `Paused ${queue}.`),
});

export const resume = (queue, refresh) => confirmChange({
  title: `Resume “${queue}”?`,
  content: h("p", {}, "Consumers get the queue's messages again."),
  verb: "Resume",
  run: changing("resume", queue, refresh, () => `Resumed ${queue}.`),
});

export const purge = (queue, refresh) => confirmChange({
  title: `Purge “${queue}”?`,
  content: [
    h("p", {}, "This deletes all of the queue's messages, including those in flight. It cannot be undone."),
    field("Type the name of the queue to confirm", h("input", {
      name: "confirm", required: true, pattern: queue.replaceAll(".", "\\."), title: queue,
      autocomplete: "off", autocapitalize: "none", spellcheck: "false",
    })),
  ],
  verb: "Purge",
  tone: "danger",
  run: changing("purge", queue, refresh, (reply) =>
    `Purged ${plural(reply.purged, "message")} from ${queue}.`),
});

export const retryAllNow = (queue, refresh) => confirmChange({
  title: `Retry the failed jobs of “${queue}” now?`,
  content: h("p", {},
    "This ends their retry delays. They keep their attempts, and delays that a sender set stay."),
  verb: "Retry now",
  run: changing("retry_all_now", queue, refresh, (reply) =>
    `Ended ${plural(reply.retried, "retry delay")} in ${queue}.`),
});

export const redrive = (queue, refresh) => confirmChange({
  title: `Redrive “${queue}”?`,
  content: [
    h("p", {}, "This moves the dead letters that are ready now back to the queues that they came from."),
    field("Cause", h("select", { name: "cause" }, h("option", { value: "" }, "Any"),
      Object.entries(CAUSES).map(([value, text]) => h("option", { value }, text)))),
    field("Move them to another queue (optional)", h("input", { name: "target", autocomplete: "off" })),
    field("Most messages per second (optional)", h("input", { name: "rate", type: "number", min: 1 })),
  ],
  verb: "Redrive",
  run: changing("redrive", queue, refresh, () => `Started the redrive of ${queue}.`),
});

export const deleteMessage = (queue, id, refresh) => confirmChange({
  title: "Delete this message?",
  content: h("p", {}, `This removes the message from “${queue}”. It cannot be undone.`),
  verb: "Delete",
  tone: "danger",
  run: () => changing("cancel", queue, refresh, () => `Deleted the message from ${queue}.`)({ id }),
});

export const cancelJob = (queue, id, refresh) => confirmChange({
  title: "Stop this running job?",
  content: h("p", {},
    `This removes the message from “${queue}”. Its consumer finds out when it next extends the lease.`),
  verb: "Stop and delete",
  tone: "danger",
  run: () =>
    changing("cancel", queue, refresh, () => `Deleted the message from ${queue}.`)({ id, running: "true" }),
});

export const retryElsewhere = (queue, id, refresh) => confirmChange({
  title: "Retry this message in another queue?",
  content: [
    h("p", {}, `This sends the message to the queue that you name, and removes it from “${queue}”.`),
    field("Queue", h("input", {
      name: "target", required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false",
    })),
  ],
  verb: "Retry",
  run: ({ target }) =>
    changing("retry", queue, refresh, (reply) => `The message is ready in ${reply.queue}.`)({ id, target }),
});

export const resumeGroup = (queue, group, refresh) => confirmChange({
  title: ["Resume the group “", bytes(group.group_id), "”?"],
  content: h("p", {}, group.parked ? "Its first message gets all its attempts again."
                                   : "Consumers get the group's messages again."),
  verb: "Resume",
  run: () => changing(group.parked ? "unpark_group" : "resume_group", queue, refresh,
    () => `Resumed a group of ${queue}.`)({ group: group.key }),
});

export const stopRedrive = (queue, refresh) => confirmChange({
  title: `Stop the redrive of “${queue}”?`,
  content: h("p", {}, "Messages that have not moved yet stay in this queue."),
  verb: "Stop",
  run: changing("stop_redrive", queue, refresh, () => `Stopped the redrive of ${queue}.`),
});
