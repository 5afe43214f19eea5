// The parts that several pages use.

import { STALE_AGE } from "./api.js";
import { h, patch } from "./dom.js";
import { bytes, count, duration, visible } from "./format.js";

const TOAST_TIME = 6000;

export const queueUrl = (name) => `#/queues/${encodeURIComponent(name)}`;
export const queueLink = (name) => h("a", { href: queueUrl(name) }, name);
export const topicLink = (name) => h("a", { href: `#/topics?prefix=${encodeURIComponent(name)}` }, name);
export const subjectPrefixes = (subjects) =>
  subjects.map((prefix) => [" ", h("code", { title: "Subjects that start with this" }, bytes(prefix), "…")]);
export const searchUrl = (name, query = "") => `#/dead-letters/${encodeURIComponent(name)}${query}`;
export const searchLink = (name) =>
  h("a", { class: "button primary", href: searchUrl(name) }, "Group and search");
export const parkedSearchLink = (name) =>
  h("a", { class: "button", href: searchUrl(name, "?parked=true") }, "Search parked messages");
export const commas = (items) => items.map((item, index) => [index > 0 && ", ", item]);
export const badge = (text, tone = "", title) => h("span", { class: `badge ${tone}`, title }, text);

/** Shows zeros faintly, so that the other figures stand out. */
export const figure = (text) => (text === "0" ? h("span", { class: "zero" }, text) : text);

export const button = (text, onclick, tone) =>
  h("button", { type: "button", class: tone, onclick, "data-key": text }, text);

export const field = (label, input) => h("label", { class: "field" }, h("span", {}, label), input);

/** A field for a name or an id, which the browser must not correct. */
export const nameField = (label, attributes) => field(label,
  h("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes }));

export const heading = (title, ...rest) => h("div", { class: "heading", "data-key": "heading" }, title, rest);

export const card = (key, ...children) => h("section", { class: "card", "data-key": key }, children);

export const empty = (title, ...hint) =>
  h("div", { class: "empty", "data-key": "empty" }, h("strong", {}, title), h("p", {}, hint));

export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1).replace(/\.?$/, ".");

export const notice = (tone, text) =>
  h("p", { class: `notice ${tone}`, role: "alert", "data-key": tone }, visible(sentence(text)));

/**
 * What a polled view shows above its data: that it is loading, an error, the server's warning, and how old
 * the data is if it is not live. Data that the server has taken from a sample has an `age` of its own.
 */
export function status(data, error) {
  if (error) {
    const age = data && ` What you see is ${duration(error.age + (data.age ?? 0))} old.`;
    return h("p", { class: "notice bad stale", role: "alert", "data-key": "stale" },
      visible(sentence(error.message)), h("span", { "aria-live": "off" }, age));
  }
  if (!data) return h("p", { class: "empty", role: "status", "data-key": "loading" }, "Loading…");
  return [
    data.warning && notice("warn", `this server is not ready: ${data.warning}`),
    data.age > STALE_AGE &&
      h("p", { class: "muted", "data-key": "age" }, `These figures are ${duration(data.age)} old.`),
  ];
}

/**
 * `columns` holds a [title, function from row to content, class, sort key] for each column. `sorting` has the
 * current `key`, whether it is `ascending`, and a function to `choose` a key.
 */
export function table(columns, rows, keyOf, sorting) {
  const head = columns.map(([title, , kind, key]) => h("th", {
    scope: "col",
    class: kind,
    "aria-sort": key && key === sorting.key ? (sorting.ascending ? "ascending" : "descending") : null,
  }, key ? button(title, () => sorting.choose(key)) : title));
  const body = rows.map((row) => h("tr", { "data-key": keyOf(row) },
    columns.map(([, content, kind]) => h("td", { class: kind }, content(row)))));
  return h("div", { class: "scroll", "data-key": "table" },
    h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)));
}

/** On a narrow screen each row becomes a block, in which every cell shows the title of its column. */
export const labeledTable = (columns, rows, keyOf) =>
  h("div", { class: "labeled", "data-key": "table" }, table(
    columns.map(([title, content, kind]) =>
      [title, (row) => h("div", { "data-label": title }, h("div", {}, content(row))), kind]),
    rows, keyOf));

/** A list of [name, value] pairs; those without a value are left out. */
export const facts = (pairs, kind = "facts") =>
  h("dl", { class: kind, "data-key": kind }, pairs.filter(([, value]) => value).map(([name, value]) =>
    h("div", { "data-key": name }, h("dt", {}, name), h("dd", {}, value))));

/** A list of [name, figure, tone, note]. */
export const tiles = (items) =>
  h("dl", { class: "tiles", "data-key": "tiles" }, items.filter(Boolean).map(([name, value, tone, note]) =>
    h("div", { class: tone, "data-key": name },
      h("dt", {}, name), h("dd", {}, value), note && h("dd", { class: "note" }, note))));

/** Buttons that choose one of several [value, title, count]. A count of zero is left out. */
export const tabs = (label, choices, chosen, choose) =>
  h("div", { class: "tabs", role: "group", "aria-label": label }, choices.map(([value, title, number]) =>
    h("button", { type: "button", "aria-pressed": String(value === chosen), onclick: () => choose(value) },
      title, number > 0 && [" ", h("span", { class: "muted" }, count(number))])));

/** Pages through a listing by its cursors, since the server neither counts nor skips entries. */
export class Pager {
  #cursors = [""];

  get cursor() {
    return this.#cursors.at(-1);
  }

  reset() {
    this.#cursors = [""];
  }

  view(next, refresh) {
    const page = this.#cursors.length;
    const step = (text, enabled, move) => h("button", {
      type: "button",
      "aria-disabled": String(!enabled),
      onclick: () => {
        // A second click before the new page has arrived would use the same cursor again.
        if (!enabled || page !== this.#cursors.length) return;
        move();
        refresh();
      },
    }, text);
    return (page > 1 || next) && h("nav", { class: "pager", "aria-label": "Pages" },
      step("Previous", page > 1, () => this.#cursors.pop()),
      h("span", {}, `Page ${page}`),
      step("Next", Boolean(next), () => this.#cursors.push(next)));
  }
}

let toastTimer;

export function toast(text) {
  const element = document.getElementById("toast");
  patch(element, text);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => patch(element), TOAST_TIME);
}

/** Opens a modal dialog outside the page's content, so that updates of the page do not touch it. */
export function openDialog(title, kind, ...children) {
  const id = `dialog-title-${document.querySelectorAll("dialog").length}`;
  const dialog = h("dialog", { class: kind, "aria-labelledby": id }, h("h2", { id }, title), children);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** A form that passes its fields to `submit`, once at a time, and shows the error if that fails. */
export function form(content, buttons, submit) {
  const problem = h("div");
  const element = h("form", {}, content, problem, h("div", { class: "actions" }, buttons));
  element.onsubmit = async (event) => {
    event.preventDefault();
    if (element.ariaBusy === "true") return;
    element.ariaBusy = "true";
    patch(problem);
    try {
      await submit(Object.fromEntries(new FormData(element)));
    } catch (error) {
      patch(problem, notice("bad", error.message));
    }
    element.ariaBusy = "false";
  };
  return element;
}

export const CANNOT_CANCEL = "the request has been sent, and cannot be cancelled";

/** The text for a change that has failed. */
export const failureText = ({ code, message }) =>
  (code === "unreachable" ? `${message}, so the change may or may not have been made` : message);

/**
 * Asks before a change. `run` gets the fields of `content`, and returns the text that reports its success.
 * Returns the dialog. If it closes while the request is in progress, a toast reports the outcome.
 */
export function confirmChange({ title, content, verb, tone = "primary", run }) {
  const cancel = button("Cancel", () => dialog.close());
  const sent = notice("warn", CANNOT_CANCEL);
  const buttons = [cancel, h("button", { type: "submit", class: tone }, verb)];
  const dialog = openDialog(title, "", form(content, buttons, async (fields) => {
    cancel.disabled = true;
    cancel.form.append(sent);
    try {
      toast(await run(fields));
      dialog.close();
    } catch (error) {
      if (!dialog.open) toast(sentence(`${verb} failed: ${failureText(error)}`));
      throw new Error(failureText(error));
    } finally {
      cancel.disabled = false;
      sent.remove();
    }
  }));
  dialog.addEventListener("cancel", (event) => cancel.disabled && event.preventDefault());
  // A second Escape, or the Back button, closes it all the same.
  dialog.addEventListener("close", () => cancel.disabled && toast(sentence(CANNOT_CANCEL)));
  return dialog;
}
