// The list of queues.

import { call, poll } from "./api.js";
import { History } from "./charts.js";
import { h, patch } from "./dom.js";
import { STATES, count, duration, rounded } from "./format.js";
import { Pager, badge, card, empty, heading, queueLink, status, table } from "./widgets.js";

const TYPING_PAUSE = 200;

/** What is special about a queue, and what holds up its deliveries. */
export const queueBadges = ({ options, statistics, failure, may_look }) => [
  options?.type === "fifo" && badge("FIFO"),
  options && options.durability !== "sync" && badge(options.durability),
  options?.spread && badge("spread"),
  statistics?.paused && badge("paused", "warn"),
  statistics?.window_closed && badge("window closed", "warn"),
  statistics?.at_in_flight_cap && badge("at in-flight limit", "warn"),
  statistics?.at_rate_limit && badge("at rate limit", "warn"),
  statistics?.missing_shards && badge("partly unavailable", "bad",
    `The figures lack shard ${statistics.missing_shards.join(", ")}`),
  failure && badge("unavailable", "bad", failure.message),
  !may_look && badge("needs the look right"),
];

const columns = (history) => [
  ["Name", (queue) => [queueLink(queue.name), queueBadges(queue)], "name"],
  ...Object.entries(STATES).map(([state, title]) =>
    [title, (queue) => count(queue.statistics?.[state]), "number"]),
  ["Oldest", (queue) => duration(queue.statistics?.oldest_age), "number optional"],
  ["Added/s", (queue) => rounded(history.rate(queue.name, "added")), "number optional"],
  ["Deleted/s", (queue) => rounded(history.rate(queue.name, "deleted")), "number optional"],
];

function nothingListed({ prefix, after }) {
  if (after) return empty("No more queues");
  if (prefix) return empty("No queue matches",
    "The filter matches the start of a name, and is case-sensitive.");
  return empty("No queues", "Create one with ", h("code", {}, "peerq queue create NAME"),
    ". Only queues on which you have a right are listed.");
}

export function queuesPage(root, signal) {
  const pager = new Pager();
  let prefix = "";
  let typingTimer;
  let history;
  let charted;

  function filter(event) {
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => {
      prefix = event.target.value.trim();
      pager.reset();
      refresh();
    }, TYPING_PAUSE);
  }

  async function load() {
    const query = { prefix, after: pager.cursor };
    return { query, ...(await call("queues", query)) };
  }

  function record(data) {
    if (charted !== JSON.stringify(data.query)) history = new History();
    charted = JSON.stringify(data.query);
    history.record(data.queues);
  }

  const refresh = poll(signal, load, (data, error) => {
    if (data && !error) record(data);
    patch(root,
      heading(h("h1", {}, "Queues"), h("input", {
        type: "search", placeholder: "Name starts with…", "aria-label": "Filter by the start of the name",
        maxlength: 80, spellcheck: "false", autocapitalize: "none", oninput: filter,
      })),
      status(data, error),
      data?.queues.length > 0 && history.view(" of the queues below"),
      data && card("queues",
        data.queues.length > 0 ? table(columns(history), data.queues, (queue) => queue.name)
                               : nothingListed(data.query),
        pager.view(data.next, refresh)));
  });
}
