// The bridges, as the first page and the page of their source queue show them.

import { h } from "./dom.js";
import { NONE, count, duration, plural, time, visible } from "./format.js";
import { badge, card, figure, heading, labeledTable, queueLink } from "./widgets.js";

const PROBLEMS_SHOWN = 2;

const errorText = (failure) => (failure ? `${failure.error}: ${failure.message}` : "");

const COLUMNS = [
  ["Bridge", (bridge) => [bridge.name, " ", badge(bridge.state, bridge.healthy ? "good" : "bad")], "name"],
  ["Route", (bridge) => [queueLink(bridge.source), " to ", visible(bridge.target)], "wrap"],
  ["Backlog", (bridge) => figure(count(bridge.backlog)), "number"],
  ["Oldest", (bridge) => duration(bridge.backlog > 0 ? bridge.oldest_age : null), "number"],
  ["Forwarded", (bridge) => figure(count(bridge.forwarded)), "number"],
  ["Rejected", (bridge) => figure(count(bridge.rejected)), "number"],
  ["Possible repeats", (bridge) => figure(count(bridge.possible_repeats)), "number"],
  ["Last success", (bridge) => (bridge.last_success_at ? time(bridge.last_success_at) : NONE), "wrap"],
  ["Last error", (bridge) => [
    visible(errorText(bridge.last_error) || NONE),
    bridge.last_error_at && h("div", { class: "muted" }, time(bridge.last_error_at)),
  ], "wrap"],
];

export const bridgesCard = (bridges) => card("bridges",
  heading(h("h2", {}, plural(bridges.length, "bridge"))),
  labeledTable(COLUMNS, bridges, (bridge) => `${bridge.source} ${bridge.name}`));

/** The lines of a banner for the bridges that are not healthy. */
export function bridgeProblems(bridges = []) {
  const failing = bridges.filter((bridge) => !bridge.healthy);
  const lines = failing.slice(0, PROBLEMS_SHOWN).map(({ name, source, state, last_error }) => h("p", {},
    h("b", {}, "Bridge ", visible(name), " of queue ", queueLink(source), ` is not forwarding: ${state}.`),
    h("span", { class: "clip" }, visible(errorText(last_error)))));
  const hidden = failing.length - lines.length;
  if (hidden > 0) lines.push(h("p", {}, `And ${plural(hidden, "more bridge")}.`));
  return lines;
}
