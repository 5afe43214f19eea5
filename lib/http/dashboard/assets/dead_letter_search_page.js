// The dead letters of one queue: their reasons, a search, and the buttons that retry or delete many at once.
// The URL holds the search (`by`, `search` and `source`) and the chosen group (`cause` and `reason`).
// With `parked=true`, the page shows the parked messages instead.
//
// The page does not refresh itself, so that rows stay in place while the user works. A count that may be too
// low has a `+`. Leaving the page ends a scan or a bulk action.

import { call, poll, unlessGone } from "./api.js";
import { DELETE, RETRY, changeMany, nounOf, reasonOf } from "./bulk_dialog.js";
import { h, patch } from "./dom.js";
import { CAUSES, NONE, STATES, count, plural, time } from "./format.js";
import { sourceCounts } from "./letter_sources.js";
import { urlWith } from "./location.js";
import { COLUMN, messageLink, messageRows, narrowLabel, shortId } from "./message_rows.js";
import { CountScan, PageScan, groupKey } from "./scans.js";
import {
  Pager, badge, button, card, empty, heading, notice, parkedSearchLink, queueLink, queueUrl, status, table,
} from "./widgets.js";

const REASONS_SHOWN = 5;
const REASONS_SHOWN_MAX = 100;
const NO_GROUP = { cause: null, reason: null };

function attributeFilter(search) {
  const [name, ...value] = search.split("=");
  return { attribute: name.trim(), ...(value.length > 0 && { attribute_value: value.join("=").trim() }) };
}

const SEARCHES = [
  { by: "text", title: "Text", hint: "Body or reason", filter: (text) => ({ text }) },
  { by: "reason", title: "Exact reason", hint: "Whole reason", filter: (exact_reason) => ({ exact_reason }) },
  { by: "attribute", title: "Attribute", hint: "name=value", filter: attributeFilter },
  { by: "id", title: "Id", hint: "peerq or SQS id", filter: (ids) => ({ ids }) },
];

const searchBy = (by) => SEARCHES.find((candidate) => candidate.by === by) ?? SEARCHES[0];

/** Returns the form's `element`, and a function to `fill` it in. `repeat` runs an unchanged search. */
function searchForm(repeat) {
  const input = h("input", {
    type: "search", "aria-label": "Search the messages", spellcheck: "false", autocapitalize: "none",
    dir: "auto",
  });
  const kind = h("select", { "aria-label": "Search by", oninput: () => fill(kind.value, input.value) },
    SEARCHES.map(({ by, title }) => h("option", { value: by }, title)));

  function fill(by, search) {
    kind.value = searchBy(by).by;
    input.placeholder = searchBy(by).hint;
    input.value = search;
  }

  function onsubmit(event) {
    event.preventDefault();
    const search = input.value.trim() || null;
    // An id names its message in whichever group that is.
    const url = urlWith({ by: search && kind.value, search, ...(kind.value === "id" && NO_GROUP) });
    if (url === urlWith({})) repeat();
    else location.hash = url;
  }

  const submit = h("button", { type: "submit" }, "Search");
  return { element: h("form", { class: "search", role: "search", onsubmit }, kind, input, submit), fill };
}

const shareBar = (fraction) =>
  h("svg", { "aria-hidden": "true" }, h("line", { x2: `${Math.max(100 * fraction, 1)}%` }));

const checkbox = (label, checked, set, text) => h("label", {},
  h("input", {
    type: "checkbox", "aria-label": label, checked, oninput: (event) => set(event.target.checked),
  }), text);

const messageCell = (message) =>
  [messageLink(message), message.status !== "ready" && [" ", badge(STATES[message.status], message.status)]];

const isSame = (first, second) => JSON.stringify(first) === JSON.stringify(second);

/** What the page shows below its form. The lists change only when the user asks, so rows stay in place. */
class Results {
  element = h("div", { class: "stack results" });
  /** The reply to the call `queue`, which has the user's rights. */
  #queue = null;
  /** The two parts of the filter, each null if it is not set. The count leaves the group out. */
  #search = null;
  #group = null;
  #isParked = false;
  /** The scans; null unless the user may read the messages. */
  #page = null;
  #count = null;
  #countedAt = 0;
  #pager = new Pager();
  #selected = new Set();
  #reasonsShown = REASONS_SHOWN;

  /** Null empties the page and stops its scans. */
  setQueue(queue) {
    this.#queue = queue;
    if (!queue?.may_look) {
      this.#stopScans();
      this.#page = null;
      this.#count = null;
    } else if (!this.#page) {
      this.restart();
    }
    this.#show();
  }

  setFilter(search, group, isParked) {
    const isNewSearch = !isSame(search, this.#search) || isParked !== this.#isParked;
    if (!isNewSearch && isSame(group, this.#group)) return;
    this.#search = search;
    this.#group = group;
    this.#isParked = isParked;
    this.restart({ recount: isNewSearch });
  }

  /** Starts again from the newest message. */
  restart(options) {
    this.#pager.reset();
    this.#selected.clear();
    this.reload(options);
  }

  reload({ recount = true } = {}) {
    if (!this.#queue?.may_look) return;
    this.#page?.stop();
    const query = this.#query({ ...this.#group, cursor: this.#pager.cursor });
    this.#page = new PageScan(query, () => this.#show());
    this.#page.start();
    if (recount) {
      this.#count?.stop();
      this.#count = new CountScan(this.#query(), () => this.#show());
      this.#count.start();
      this.#countedAt = Date.now();
    }
    this.#show();
  }

  /** Called after one message was retried or deleted. */
  remove(id) {
    this.#selected.delete(id);
    this.reload();
  }

  #query(more) {
    return { queue: this.#queue.name, ...(this.#isParked && { parked: "true" }), ...this.#search, ...more };
  }

  get #scans() {
    return [this.#count, this.#page].filter(Boolean);
  }

  /** Returns the scans that were running. */
  #stopScans() {
    const running = this.#scans.filter((scan) => scan.state === "running");
    for (const scan of running) scan.stop();
    this.#show();
    return running;
  }

  #startScans(scans) {
    for (const scan of scans) scan.start();
    this.#show();
  }

  async #change(action, filter) {
    const interrupted = this.#stopScans();
    if (await changeMany(action, this.#query(filter))) this.restart();
    else this.#startScans(this.#scans.filter((scan) => interrupted.includes(scan)));
  }

  #select(messages, isSelected) {
    for (const { id } of messages) {
      if (isSelected) this.#selected.add(id);
      else this.#selected.delete(id);
    }
    this.#show();
  }

  #scanStatus() {
    const running = this.#scans.find((scan) => scan.state === "running");
    const unfinished = running ?? this.#scans.find((scan) => scan.state === "stopped");
    const { examined, total } = (unfinished ?? this.#count).progress ?? {};
    const extent = total ? `: ${count(examined)} of ${count(total)}` : "";
    const line = (text, action, onclick) => h("div", { class: "scan", "data-key": "scan" },
      h("span", { class: "muted", role: "status", "aria-busy": String(Boolean(running)) }, text),
      unfinished && h("progress", { value: examined ?? 0, max: total, "aria-label": "Messages scanned" }),
      h("button", { type: "button", onclick }, action));
    if (running) return line(`Scanning${extent}`, "Cancel", () => this.#stopScans());
    if (unfinished) return line(`Stopped${extent}`, "Continue", () => this.#startScans(this.#scans));
    return line(`Scanned ${plural(examined, "message")} on ${time(this.#countedAt)}`, "Refresh",
      () => this.restart());
  }

  /** A plus sign marks a count that may be too low. */
  #countOf(group) {
    const isExact = this.#count.state === "done" && !(group && this.#count.hasOthers);
    return count(group ? this.#count.countOf(group) : this.#count.matched) + (isExact ? "" : "+");
  }

  #reasonCell(group) {
    const { cause, reason, newest } = group;
    const isChosen = this.#group && groupKey(this.#group) === groupKey(group);
    const href = urlWith({ ...(isChosen ? NO_GROUP : { cause, reason }), message: null });
    return [h("a", { href, "aria-current": isChosen && "true" }, reasonOf(group)),
      h("div", { class: "muted" }, CAUSES[cause], newest > 0 && ` · last ${time(newest)}`)];
  }

  #groupActions({ cause, reason }) {
    return h("div", { class: "actions" }, [RETRY, DELETE].map((action) => h("button", {
      type: "button",
      class: action === DELETE && "risky",
      "aria-label": `${action.verb} all: ${reason || CAUSES[cause]}`,
      onclick: () => this.#change(action, { cause, reason }),
    }, action.verb)));
  }

  #reasonsCard() {
    const { groups, matched } = this.#count;
    const shown = groups.slice(0, this.#reasonsShown);
    const others = shown.reduce((rest, group) => rest - group.count, matched);
    const showMore = () => {
      this.#reasonsShown = REASONS_SHOWN_MAX;
      this.#show();
    };
    return groups.length > 0 && card("reasons",
      h("h2", { class: "unseen" }, "Reasons"),
      h("div", { class: "rows reasons" }, table([
        ["Reason", (group) => this.#reasonCell(group), "wrap line"],
        ["Messages", (group) => h("b", {}, this.#countOf(group)), "number"],
        ["Share", (group) => shareBar(group.count / matched), "share"],
        this.#queue.may_manage && ["Actions", (group) => this.#groupActions(group), "number"],
      ].filter(Boolean), shown, groupKey)),
      others > 0 && h("div", { class: "pager" },
        h("span", { class: "muted" }, `${plural(others, "more message")} with other reasons`),
        this.#reasonsShown < REASONS_SHOWN_MAX && button("Show more", showMore)));
  }

  #messagesTitle() {
    const { size } = this.#selected;
    const clear = () => {
      this.#selected.clear();
      this.#show();
    };
    if (size > 0) return h("h2", {}, `${count(size)} selected`, button("Clear", clear, "plain"));
    const total = this.#countOf(this.#group);
    const title = total === "0+" ? "Messages" : `${total} ${total === "1" ? "message" : "messages"}`;
    return h("h2", {}, title,
      this.#page.messages.length > 1 && h("small", { class: "muted" }, " newest first"));
  }

  #messageActions() {
    const { size } = this.#selected;
    const scope = size > 0 ? "selected" : "all";
    const filter = size > 0 ? { ids: [...this.#selected].join() } : this.#group;
    return h("div", { class: "actions" },
      button(`Retry ${scope}`, () => this.#change(RETRY, filter), "primary"),
      button(`Delete ${scope}`, () => this.#change(DELETE, filter), "risky"));
  }

  #messageTable(messages) {
    const pick = (label, picked, text) => checkbox(label, picked.every(({ id }) => this.#selected.has(id)),
      (isSelected) => this.#select(picked, isSelected), text);
    return messageRows([
      this.#queue.may_manage && [pick("Select this page", messages, narrowLabel("Select this page")),
                                 (message) => pick(`Select message ${shortId(message)}`, [message]), "pick"],
      ["Message", messageCell, "id"],
      COLUMN.failure,
      COLUMN.body,
      COLUMN.receives,
      ["Failed", ({ failures }) => (failures.length > 0 ? time(failures.at(-1).at) : NONE), "number detail"],
    ], messages);
  }

  #nothingListed() {
    if (this.#page.state === "running") return empty("Searching…");
    if (this.#page.state === "stopped") return empty("Nothing found so far");
    const noun = nounOf(this.#query());
    if (this.#pager.cursor) return empty(`No more ${noun}s`);
    if (!this.#search && !this.#group) {
      const other = this.#queue.options.dead_letter_queue;
      return empty(`No ${noun}s`, other && ["Messages that fail here go to ", queueLink(other), "."]);
    }
    return empty(`No ${noun} matches`,
      h("a", { href: urlWith({ ...NO_GROUP, by: null, search: null, source: null, message: null }) },
        "Show all"));
  }

  #messagesCard() {
    const { messages, state, progress } = this.#page;
    return card("messages",
      heading(this.#messagesTitle(), this.#queue.may_manage && messages.length > 0 && this.#messageActions()),
      this.#group && h("p", { class: "chosen" }, "Only ", h("b", {}, reasonOf(this.#group)), " · ",
        h("a", { href: urlWith({ ...NO_GROUP, message: null }) }, "Show all reasons")),
      messages.length > 0 ? this.#messageTable(messages) : this.#nothingListed(),
      this.#pager.view(state === "done" && progress.next, () => this.reload({ recount: false })));
  }

  #sourcesLine() {
    const link = (source) => h("a", { href: urlWith({ source, message: null }) }, source);
    return !this.#isParked && this.#count.matched > 0 && h("p", { class: "sources", "data-key": "sources" },
      "Failed in ", sourceCounts(this.#count, link),
      this.#search?.source &&
        [" · ", h("a", { href: urlWith({ source: null, message: null }) }, "Show all sources")]);
  }

  #parkedNote() {
    const note = (...content) => h("p", { class: "muted", "data-key": "parked" }, content);
    if (this.#isParked) return note("These messages are parked. No consumer gets them until you retry them.");
    const { name, statistics } = this.#queue;
    return statistics?.parked > 0 &&
      note(`This queue has ${plural(statistics.parked, "parked message")}. `, parkedSearchLink(name));
  }

  #content() {
    if (!this.#queue.may_look) {
      return card("refused", empty("You may not read these messages", "That needs the right “look”."));
    }
    const error = this.#page.error ?? this.#count.error;
    const problem = error && notice("bad", error.message);
    if (error?.code === "invalid_argument") return problem;
    return [problem, this.#parkedNote(), this.#scanStatus(), this.#sourcesLine(), this.#reasonsCard(),
            this.#messagesCard()];
  }

  #show() {
    patch(this.element, this.#queue && this.#content());
  }
}

export function deadLetterSearchPage(root, signal, name) {
  const results = new Results();
  const form = searchForm(() => results.restart());
  const top = h("div", { class: "contents" });
  root.append(top, form.element, results.element);
  signal.addEventListener("abort", () => results.setQueue(null));

  poll(signal, () => call("queue", { queue: name }), (latest, error) => {
    const queue = unlessGone(latest, error);
    patch(top,
      heading(h("h1", {}, name), h("a", { href: queueUrl(name) }, "Queue details")),
      status(queue, error));
    form.element.hidden = !queue?.may_look;
    results.setQueue(queue);
  });

  function navigate({ by, search = "", source, cause, reason = "", parked }) {
    form.fill(by, search);
    const filter = { ...(search && searchBy(by).filter(search)), ...(source && { source }) };
    results.setFilter(search || source ? filter : null, cause ? { cause, reason } : null, parked === "true");
  }

  return { navigate, refresh: (id) => results.remove(id) };
}
