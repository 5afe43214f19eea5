// The first page: the cluster's health, the totals, and the queues, the worst first.

import { call, poll } from "./api.js";
import { bridgeProblems, bridgesCard } from "./bridges.js";
import { charts } from "./charts.js";
import { h, patch } from "./dom.js";
import { count, depthOf, duration, parkedOf, plural, rounded, size, visible } from "./format.js";
import {
  Pager, badge, card, commas, empty, figure, heading, notice, queueLink, sentence, status, table, tiles,
  topicLink,
} from "./widgets.js";

const TYPING_PAUSE = 200;
const PROBLEMS_SHOWN = 4;

/** What is wrong with a queue, what holds up its deliveries, and what is special about it. */
export const queueBadges = ({ options, statistics, incomplete, full, backlog, holds_dead_letters }) => [
  (incomplete || statistics?.missing_shards?.length > 0) &&
    badge("unavailable", "bad", "Some or all of its messages are on a shard or peer that does not answer"),
  full && badge("full", "bad", "It has reached its limit of messages or bytes"),
  holds_dead_letters && (statistics && depthOf(statistics) > 0n
    ? badge(plural(depthOf(statistics), "dead letter"), "bad") : badge("dead letters")),
  statistics?.parked > 0 && badge(`${count(statistics.parked)} parked`, "bad"),
  statistics?.parked_groups > 0 && badge(plural(statistics.parked_groups, "parked group"), "bad"),
  backlog && badge("backlog", "warn", "A ready message has waited for more than a minute"),
  statistics?.paused && badge("paused", "warn"),
  statistics?.window_closed && badge("window closed", "warn"),
  statistics?.at_in_flight_cap && badge("at in-flight limit", "warn"),
  statistics?.at_rate_limit && badge("at rate limit", "warn"),
  options.type === "fifo" && badge("FIFO"),
  options.durability !== "sync" && badge(options.durability),
  options.spread && badge("spread"),
  !statistics && badge("no right to see figures"),
];

const NO_MESSAGES = { ready: "0", in_flight: "0", delayed: "0", parked: "0", parked_groups: "0" };

/** A queue's messages by state. As in the totals, dead letters are not counted in any state. */
export const statesOf = ({ statistics, holds_dead_letters }) =>
  (statistics && holds_dead_letters ? NO_MESSAGES : statistics);

const COLUMNS = [
  ["Name", (queue) => [queueLink(queue.name), queueBadges(queue)], "name", "name"],
  ["Ready", (queue) => figure(count(statesOf(queue)?.ready)), "number", "ready"],
  ["In flight", (queue) => figure(count(statesOf(queue)?.in_flight)), "number optional", "in_flight"],
  ["Delayed", (queue) => figure(count(statesOf(queue)?.delayed)), "number optional", "delayed"],
  ["Parked", (queue) => figure(parkedOf(statesOf(queue))), "number optional", "parked"],
  ["Oldest", (queue) => duration(queue.statistics?.oldest_age), "number", "oldest"],
  ["Added/s", (queue) => figure(rounded(queue.rates?.added)), "number optional", "added"],
  ["Deleted/s", (queue) => figure(rounded(queue.rates?.deleted)), "number optional", "deleted"],
];

const nameLinks = ({ names, count: total }, link) => [
  commas(names.map(link)),
  total > names.length && ` and ${count(total - names.length)} more`,
];

/** The lines of the banner for full queues and for topics that match nobody. */
function routingProblems({ totals: { full }, unmatched_topics: topics }) {
  return [
    full.count === 1 && ["Queue ", nameLinks(full, queueLink), " is full."],
    full.count > 1 && ["Queues ", nameLinks(full, queueLink), " are full."],
    topics.count > 0 && [topics.count === 1 ? "Messages to topic " : "Messages to topics ",
                         nameLinks(topics, topicLink), " matched no subscriber."],
  ].filter(Boolean).map((line) => h("p", {}, h("b", {}, line)));
}

/** Each kind of problem has its own few lines, so that many of one kind cannot hide another. */
function banner(health, overview, isAdministrator) {
  const { peers, shards } = health;
  const problems = health.problems.slice(0, health.server_problems);
  const others = [...(overview ? routingProblems(overview) : []), ...bridgeProblems(health.bridges)];
  const hidden = problems.length - PROBLEMS_SHOWN;
  const summary = [
    peers > 0 ? `${health.reachable_peers} of ${peers} peers reachable` : "Single node",
    shards > 0 && `${health.led_shards} of ${shards} shards available`,
    `${size(health.disk_used)} on disk, room for ${size(health.disk_room)}`,
  ].filter(Boolean).join(" · ");
  const tone = problems.length + others.length === 0 ? "good" : problems[0]?.severe ? "bad" : "warn";
  return h("section", { class: `notice banner ${tone}`, role: "status", "data-key": "banner" },
    problems.slice(0, PROBLEMS_SHOWN).map(({ text }) => h("p", {}, h("b", {}, visible(sentence(text))))),
    hidden > 0 && h("p", {}, `And ${plural(hidden, "more problem")}.`),
    others,
    h("p", { class: "muted" }, summary,
      isAdministrator && problems.length > 0 && [" · ", h("a", { href: "#/cluster" }, "Cluster")]));
}

function totalTiles(totals) {
  const lead = (words, name) => name && [words, " ", queueLink(name)];
  const most = totals.most ?? {};
  const isParked = totals.parked > 0 || totals.parked_groups > 0;
  return tiles([
    ["Ready", count(totals.ready), totals.backlog && "warn", lead("most in", most.ready)],
    ["Dead letters", count(totals.dead_letters), totals.dead_letters > 0 && "bad",
     lead("most in", most.dead_letters)],
    ["Parked", parkedOf(totals), isParked && "bad", lead("most in", most.parked ?? most.parked_groups)],
    ["Oldest", duration(totals.oldest_age), totals.backlog && "warn", lead("in", most.oldest_age)],
    ["In flight", count(totals.in_flight)],
    ["Delayed", count(totals.delayed)],
  ]);
}

function nothingListed({ search, offset }) {
  if (offset) return empty("No more queues");
  if (search) return empty("No queue matches");
  return empty("No queues", "Create one with ", h("code", {}, "peerq queue create NAME"),
    ". Only queues on which you have a right are listed.");
}

/** Like `call("overview")`, but returns null while the server reads its queues for the first time. */
export async function loadOverview(query) {
  const reply = await call("overview", query);
  return reply.pending ? null : { ...reply, query };
}

export function queuesPage(root, signal, { administrator }) {
  const pager = new Pager();
  const query = { search: "", sort: "", reversed: "" };
  const shown = {};
  let typingTimer;

  function ask(changes) {
    Object.assign(query, changes);
    pager.reset();
    refresh();
  }

  function search(event) {
    clearTimeout(typingTimer);
    typingTimer = setTimeout(() => ask({ search: event.target.value.trim() }), TYPING_PAUSE);
  }

  function queuesCard(data) {
    const { sort, reversed } = data.query;
    const sorting = {
      key: sort,
      ascending: (sort === "name") !== Boolean(reversed),
      choose: (key) => ask({ sort: key, reversed: key === sort && !reversed ? "true" : "" }),
    };
    const matching = data.matching < data.visible ? `${count(data.matching)} of ` : "";
    return card("queues",
      heading(h("h2", {}, matching, plural(data.visible, "queue")),
        h("div", { class: "actions" },
          h("button", {
            type: "button", "aria-pressed": String(!sort), onclick: () => ask({ sort: "", reversed: "" }),
          }, "Worst first"),
          h("input", {
            type: "search", placeholder: "Search names", "aria-label": "Search for part of a queue's name",
            maxlength: 80, spellcheck: "false", autocapitalize: "none", oninput: search,
          }))),
      data.queues.length > 0 ? table(COLUMNS, data.queues, (queue) => queue.name, sorting)
                             : nothingListed(data.query),
      pager.view(data.next, refresh));
  }

  function show(changes) {
    const { data, error, health, healthError } = Object.assign(shown, changes);
    patch(root,
      h("h1", { class: "unseen" }, "Queues"),
      healthError ? !error && notice("bad", `the health of this server is unknown: ${healthError.message}`)
                  : health && banner(health, data, administrator),
      status(data && { age: data.age }, error),
      data && [
        data.totals.incomplete > 0 &&
          notice("warn", `the totals may lack ${plural(data.totals.incomplete, "unavailable queue")}`),
        h("div", { class: "totals", "data-key": "totals" }, totalTiles(data.totals)),
        h("div", { class: "overview", "data-key": "overview" }, charts(data.history), queuesCard(data)),
      ],
      !healthError && health?.bridges.length > 0 && bridgesCard(health.bridges));
  }

  // The health can take a second to learn, which must not delay the figures.
  poll(signal, () => call("health"), (health, healthError) => show({ health, healthError }));
  const refresh = poll(signal, () => loadOverview({ ...query, offset: pager.cursor }),
    (data, error) => show({ data, error }));
}
