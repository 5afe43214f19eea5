// Depth and rate charts of the server's history.

import { h } from "./dom.js";
import { STATES, duration, rounded } from "./format.js";

const MINUTE = 60000;
const SPANS = [1, 2, 5, 10, 20, 30, 60].map((minutes) => minutes * MINUTE);
const DEPTHS = { ...STATES, dead_letters: "Dead letters" };
const RATES = { added: "Added", received: "Received", deleted: "Deleted" };

/** `points` is oldest first, and each has its `age`. */
export function charts({ points, partial }) {
  // A state that never occurred would only crowd the legend.
  const depths = Object.entries(DEPTHS).filter(([key]) => points.some((point) => point[key] > 0));
  return [
    points.length > 0 && h("div", { class: "charts", "data-key": "charts" },
      chart("Messages", depths.length > 0 ? Object.fromEntries(depths) : { ready: STATES.ready }, points),
      chart("Messages per second", RATES, points)),
    partial && h("p", { class: "muted", "data-key": "partial" },
      "The history is incomplete, because the server keeps it only for the busiest queues."),
  ];
}

/** Returns a round number, at least `value`, whose half is whole. */
function axisTop(value) {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return magnitude * [2, 4, 6, 8, 10].find((step) => step * magnitude >= value);
}

function chart(title, series, points) {
  const keys = Object.keys(series);
  const last = points.at(-1);
  const span = SPANS.find((candidate) => candidate >= points[0].age) ?? SPANS.at(-1);
  const top = axisTop(Math.max(...points.flatMap((point) => keys.map((key) => point[key] ?? 0))));
  const place = (point, key) =>
    `${Math.max(100 - (100 * point.age) / span, 0)},${100 - (100 * point[key]) / top}`;
  const line = (key, kind, part) => h("polyline", {
    class: `${key} ${kind}`,
    points: part.filter((point) => key in point).map((point) => place(point, key)).join(" "),
  });
  const labels = (kind, texts) => h("div", { class: kind }, texts.map((text) => h("span", {}, text)));
  return h("figure", { class: "card chart" },
    h("figcaption", {}, title),
    h("div", { class: "plot", "aria-hidden": "true" },
      labels("y-axis", [top, top / 2, 0].map(rounded)),
      h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        [0, 50, 100].map((y) => h("line", { x1: 0, x2: 100, y1: y, y2: y })),
        keys.map((key) => [line(key, "course", points), line(key, "dot", [last, last])]).reverse()),
      labels("x-axis", [`${duration(span)} ago`, "now"])),
    h("ul", { class: "legend" },
      keys.map((key) => h("li", { class: key }, series[key], " ", h("b", {}, rounded(last[key]))))));
}
