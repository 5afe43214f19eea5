// Depth and rate charts. The server keeps no history, so they begin when a page is opened.

import { h } from "./dom.js";
import { STATES, duration, rounded } from "./format.js";

const SPAN_MIN = 60000;
const SPAN_MAX = 600000;
const RATES = { added: "Added", received: "Received", deleted: "Deleted" };

/** The recent statistics of a set of queues. */
export class History {
  #samples = [];
  #previous = new Map();
  #rates = new Map();

  /** Adds a sample. `queues` are rows with a `name` and, if they could be read, `statistics`. */
  record(queues) {
    const at = performance.now();
    const readable = queues.filter((queue) => queue.statistics);
    const sample = { at };
    this.#rates = new Map();
    for (const { name, statistics } of readable) {
      for (const state in STATES) sample[state] = (sample[state] ?? 0) + Number(statistics[state]);
      const before = this.#previous.get(name);
      if (!before) continue;
      const rates = {};
      for (const counter in RATES) {
        // A counter falls if its queue was deleted and created again.
        const growth = Math.max(Number(BigInt(statistics[counter]) - BigInt(before[counter])), 0);
        rates[counter] = (1000 * growth) / Math.max(at - this.#samples.at(-1).at, 1);
        sample[counter] = (sample[counter] ?? 0) + rates[counter];
      }
      this.#rates.set(name, rates);
    }
    this.#previous = new Map(readable.map((queue) => [queue.name, queue.statistics]));
    this.#samples = [...this.#samples.filter((old) => at - old.at <= SPAN_MAX), sample];
  }

  /** Returns the latest growth per second of a queue's counter, if it is known. */
  rate(name, counter) {
    return this.#rates.get(name)?.[counter];
  }

  view(scope = "") {
    return this.#samples.length > 0 && h("div", { class: "charts", "data-key": "charts" },
      chart(`Depth${scope}`, STATES, this.#samples),
      chart(`Messages per second${scope}`, RATES, this.#samples));
  }
}

/** Returns a round number, at least `value`, whose half is whole. */
function axisTop(value) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return magnitude * [2, 4, 6, 8, 10].find((step) => step * magnitude >= value);
}

function chart(title, series, samples) {
  const keys = Object.keys(series);
  const last = samples.at(-1);
  const span = Math.max(SPAN_MIN, Math.ceil((last.at - samples[0].at) / SPAN_MIN) * SPAN_MIN);
  const top = axisTop(Math.max(...samples.flatMap((sample) => keys.map((key) => sample[key] ?? 0))));
  const point = (sample, key) =>
    `${100 - (100 * (last.at - sample.at)) / span},${100 - (100 * sample[key]) / top}`;
  const line = (key) => h("polyline", {
    class: key,
    points: samples.filter((sample) => key in sample).map((sample) => point(sample, key)).join(" "),
  });
  const labels = (kind, texts) => h("div", { class: kind }, texts.map((text) => h("span", {}, text)));
  return h("figure", { class: "card chart" },
    h("figcaption", {}, title),
    h("div", { class: "plot", "aria-hidden": "true" },
      labels("y-axis", [top, top / 2, 0].map(rounded)),
      h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        [0, 50, 100].map((y) => h("line", { x1: 0, x2: 100, y1: y, y2: y })),
        keys.map(line).reverse()),
      labels("x-axis", [`${duration(span)} ago`, "now"])),
    h("ul", { class: "legend" },
      keys.map((key) => h("li", { class: key }, series[key], " ", h("b", {}, rounded(last[key]))))));
}
