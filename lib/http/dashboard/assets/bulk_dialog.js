// Retrying or deleting many dead letters: the count, the confirmation, the progress and the outcome.

import { call } from "./api.js";
import { h, patch } from "./dom.js";
import { CAUSES, count, plural, visible } from "./format.js";
import { sourceCounts } from "./letter_sources.js";
import { CountScan } from "./scans.js";
import { button, facts, nameField, notice, openDialog, toast } from "./widgets.js";

export const RETRY = {
  route: "retry_dead_letters", verb: "Retry", past: "Retried", tone: "primary",
  effect: "Each goes back to the queue where it failed, oldest first.",
  effectIfParked: "Each becomes ready in this queue, and gets all its attempts again.",
};
export const DELETE = {
  route: "delete_dead_letters", verb: "Delete", past: "Deleted", tone: "danger",
  effect: "Deleting cannot be undone.",
};

// A step that fails with one of these has changed nothing. After any other error, that is unknown.
const REFUSALS = ["invalid_argument", "invalid_name", "not_supported", "permission_denied", "auth_required",
                  "queue_not_found", "storage_full", "limit_exceeded", "cross_shard"];

export const nounOf = ({ parked }) => (parked ? "parked message" : "dead letter");
export const reasonOf = ({ reason }) => (reason ? visible(reason) : "No reason given");

const scopeOf = (query, letters) => facts([
  ["Queue", query.queue],
  ["Failed in", !query.parked && letters.matched > 0 &&
    h("div", { class: "sources" }, sourceCounts(letters, String))],
  ["Reason", query.cause && [reasonOf(query), h("span", { class: "muted" }, ` · ${CAUSES[query.cause]}`)]],
  ["Exact reason", query.exact_reason && visible(query.exact_reason)],
  ["Containing", query.text && visible(query.text)],
  ["Attribute", query.attribute &&
    [visible(query.attribute), "attribute_value" in query && [" = ", visible(query.attribute_value)]]],
  ["Messages", query.ids ? "Only the selected ids"
    : !(query.cause || query.source || query.exact_reason || query.text || query.attribute) &&
      `All ${nounOf(query)}s`],
], "scope");

const statusLine = (...text) => h("p", { role: "status", "data-key": "status" }, text);
const buttonRow = (...buttons) => h("div", { class: "actions", "data-key": "actions" }, buttons);

/** The first button cancels, stops or closes. It stays the same element, and so keeps the focus. */
const exitButton = (text, onclick) => h("button", { type: "button", "data-key": "exit", onclick }, text);

class BulkDialog {
  /** "confirming", "running", "stopping" or "ended". */
  #phase = "confirming";
  /** The reply to the last step, whose figures cover all steps. */
  #reply = null;
  #error = null;
  /** A step may have changed messages that `#reply` does not count. */
  #isUncertain = false;
  /** While a retry waits for room, the text that names the queues. */
  #waitsForRoom = null;
  #target = "";
  #form = h("form", { onsubmit: (event) => this.#submit(event) });
  #action;
  #query;
  #finished;
  #count;
  #dialog;

  constructor(action, query, finished) {
    this.#action = action;
    this.#query = query;
    this.#finished = finished;
    // The page's counts may be old or partial. The action covers the snapshot of this count.
    this.#count = new CountScan(query, () => this.#show());
  }

  open() {
    this.#dialog = openDialog(`${this.#action.verb} ${nounOf(this.#query)}s`, "", this.#form);
    this.#dialog.addEventListener("close", () => this.#closed());
    this.#count.start();
    this.#show();
    this.#focusExit();
  }

  get #mayConfirm() {
    return this.#phase === "confirming" && this.#count.state === "done" && this.#count.matched > 0;
  }

  /** Empty after the last step. */
  get #cursor() {
    return this.#reply ? this.#reply.next : this.#count.progress.snapshot;
  }

  #focusExit() {
    this.#form.querySelector("[data-key=exit]").focus();
  }

  #submit(event) {
    event.preventDefault();
    if (!this.#mayConfirm) return;
    this.#target = new FormData(this.#form).get("target")?.trim() ?? "";
    this.#run();
  }

  /** The server waits for a while before it reports a full destination, so the next step needs no pause. */
  async #step() {
    const step = { ...this.#query, target: this.#target, cursor: this.#cursor };
    try {
      this.#reply = await call(this.#action.route, step);
      this.#waitsForRoom = null;
    } catch (error) {
      if (error.code !== "queue_full") throw error;
      // The advice after the semicolon is to try again, which the next step does.
      this.#waitsForRoom = error.message.split(";")[0];
    }
  }

  async #run() {
    this.#phase = "running";
    this.#error = null;
    this.#focusExit();
    try {
      // A step is never aborted, because only its reply tells what it has changed.
      while (this.#phase === "running" && this.#cursor) {
        this.#show();
        await this.#step();
      }
    } catch (error) {
      this.#error = error;
      this.#isUncertain ||= !REFUSALS.includes(error.code);
    }
    // If the first step was refused, the user can correct the target.
    this.#phase = this.#error && !this.#reply && !this.#isUncertain ? "confirming" : "ended";
    this.#show();
    if (this.#dialog.open) return;
    toast(this.#summary());
    this.#finished(true);
  }

  #stop() {
    this.#phase = "stopping";
    this.#show();
  }

  #closed() {
    this.#count.stop();
    if (["running", "stopping"].includes(this.#phase)) this.#stop();
    else this.#finished(this.#phase === "ended");
  }

  #summary() {
    const prefix = this.#phase === "ended" && this.#cursor ? "Stopped. " : "";
    const done = `${this.#isUncertain ? "at least " : ""}${count(this.#reply?.done ?? 0)}`;
    return `${prefix}${this.#action.past} ${done} of ${plural(this.#count.matched, "message")}.`;
  }

  #countStatus() {
    const { state, matched, progress, error } = this.#count;
    if (error) return notice("bad", `the messages could not be counted: ${error.message}`);
    if (state !== "done") {
      return [statusLine(`Counting… ${count(matched)} so far`),
        h("progress", { value: progress?.examined, max: progress?.total, "aria-label": "Messages counted" })];
    }
    if (matched === 0) return statusLine(`No such ${nounOf(this.#query)}s are left in the queue.`);
    const effect = (this.#query.parked && this.#action.effectIfParked) || this.#action.effect;
    return statusLine(h("b", {}, `This covers ${plural(matched, "message")}. `), effect,
      " Messages that fail from now on are not included.");
  }

  #confirmation() {
    const { verb, tone } = this.#action;
    const takesTarget = this.#action === RETRY && !this.#query.parked;
    return [
      this.#countStatus(),
      takesTarget &&
        nameField("Move them to another queue instead (optional)", { name: "target", value: this.#target }),
      this.#error && notice("bad", this.#error.message),
      buttonRow(exitButton("Cancel", () => this.#dialog.close()),
        h("button", { type: "submit", class: tone, "aria-disabled": String(!this.#mayConfirm) },
          verb, this.#mayConfirm && ` ${plural(this.#count.matched, "message")}`)),
    ];
  }

  #progress() {
    return [
      statusLine(h("b", {}, this.#summary())),
      h("progress", { value: this.#reply?.done, max: this.#count.matched, "aria-label": "Progress" }),
      this.#waitsForRoom && notice("warn", `waiting, because ${this.#waitsForRoom}`),
      h("p", { class: "muted" }, this.#phase === "stopping"
        ? "The step that has been sent cannot be cancelled. The messages after it stay here."
        : "Keep this page open. If you leave, the remaining messages stay here."),
      buttonRow(exitButton(this.#phase === "stopping" ? "Stopping…" : "Stop", (event) => {
        // The second half of a double click on the confirmation can land here.
        if (event.detail < 2) this.#stop();
      })),
    ];
  }

  #outcome() {
    const { done = 0, failed = 0, last_error } = this.#reply ?? {};
    const rest = this.#count.matched - Number(done) - Number(failed);
    return [
      statusLine(h("b", {}, this.#summary()),
        rest > 0 && !this.#cursor && !this.#isUncertain &&
          ` ${plural(rest, "other message")} could no longer be found.`),
      failed > 0 && notice("warn", `${plural(failed, "message")} stayed here: ${last_error?.message}`),
      this.#error && notice("bad", this.#error.message),
      buttonRow(exitButton("Close", () => this.#dialog.close()),
        this.#cursor && button("Continue", () => this.#run(), this.#action.tone)),
    ];
  }

  #content() {
    if (this.#phase === "confirming") return this.#confirmation();
    return this.#phase === "ended" ? this.#outcome() : this.#progress();
  }

  #show() {
    patch(this.#form, scopeOf(this.#query, this.#count), this.#content());
  }
}

/**
 * Asks whether to apply `RETRY` or `DELETE` to the dead letters that match `query`. Resolves once the dialog
 * has closed and its last step has ended, to whether messages may have changed.
 */
export const changeMany = (action, query) =>
  new Promise((resolve) => new BulkDialog(action, query, resolve).open());
