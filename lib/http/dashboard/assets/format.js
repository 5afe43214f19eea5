// Formats values. Counts arrive as decimal strings and stay exact.

import { h } from "./dom.js";

export const NONE = "–";

export const STATES = { ready: "Ready", in_flight: "In flight", delayed: "Delayed", parked: "Parked" };

export const CAUSES = {
  attempts: "Too many attempts",
  rejected: "Rejected",
  time_to_live: "Time-to-live ended",
  retention: "Retention ended",
  overflow: "Queue was full",
};

export const count = (value) => (value == null ? NONE : BigInt(value).toLocaleString("en-US"));

export const plural = (value, noun) => `${count(value)} ${noun}${BigInt(value) === 1n ? "" : "s"}`;

export const depthOf = (statistics) =>
  Object.keys(STATES).reduce((sum, state) => sum + BigInt(statistics[state]), 0n);

/** Parked messages and parked groups, which both wait for an operator. */
export function parkedOf(figures) {
  if (!figures || figures.parked_groups === "0") return count(figures?.parked);
  const groups = plural(figures.parked_groups, "group");
  return figures.parked === "0" ? groups : `${count(figures.parked)} + ${groups}`;
}

const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 });

export const rounded = (value) => (value == null ? NONE : compact.format(value));

export function size(bytes) {
  if (bytes == null) return NONE;
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(Number(bytes), 1)) / 10), units.length - 1);
  return `${Number((Number(bytes) / 1024 ** power).toFixed(1))} ${units[power]}`;
}

export function duration(milliseconds) {
  if (milliseconds == null) return NONE;
  for (const [unit, length] of [["d", 86400000], ["h", 3600000], ["min", 60000]]) {
    if (milliseconds >= length) return `${Number((milliseconds / length).toFixed(1))} ${unit}`;
  }
  return milliseconds >= 1000 ? `${Math.round(milliseconds / 1000)} s` : `${milliseconds} ms`;
}

export const time = (milliseconds) =>
  new Date(milliseconds).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

// Format characters that are part of what the user typed: a joiner beside an emoji or a letter outside ASCII,
// the tags of a flag, and signs that are printed.
const NON_ASCII = String.raw`[^\0-\x7f\p{Cc}\p{Cf}\p{Z}]`;
const JOINER = String.raw`[\u200c\u200d\u180e]`;
const TYPED = [
  `(?<=${NON_ASCII})${JOINER}`,
  `${JOINER}${NON_ASCII}`,
  String.raw`(?<=\u{1f3f4}[\u{e0020}-\u{e007e}]{0,6})[\u{e0020}-\u{e007f}]`,
  String.raw`[\u0600-\u0605\u06dd\u070f\u0890\u0891\u08e2]`,
].join("|");
// All other control and format characters, such as the bidirectional ones, and line and paragraph separators.
const INVISIBLE = new RegExp(String.raw`((?!${TYPED})[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])`, "u");
const ESCAPES = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const RIGHT_TO_LEFT = /[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]/u;
const JSON_START = / ?[{[]{1,9} *"|^[ \t]+"/;
const QUOTED = /("(?:[^"\\]|\\.)*"?)/;

/**
 * Shows text that a user wrote, with invisible characters as marked escapes. Each line has its own direction,
 * and JSON runs from left to right whatever its strings hold.
 */
export function visible(text, { multiline = false } = {}) {
  const marked = (piece) => piece.split(INVISIBLE).map((part, index) => {
    if (index % 2 === 0 || (multiline && "\n\t".includes(part))) return part;
    const code = part.codePointAt(0).toString(16).toUpperCase().padStart(4, "0");
    return h("span", { class: "escape", dir: "ltr" }, ESCAPES[part] ?? `U+${code}`);
  });
  const isolated = (piece) => (RIGHT_TO_LEFT.test(piece) ? h("bdi", {}, marked(piece)) : marked(piece));
  function line(whole, index) {
    const [prose] = whole.split(JSON_START, 1);
    const json = whole.slice(prose.length);
    return [index > 0 && marked("\n"), isolated(prose), json.split(QUOTED).map(isolated)];
  }
  return h("span", { dir: "ltr" }, RIGHT_TO_LEFT.test(text) ? text.split("\n").map(line) : marked(text));
}

const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/g;
const INDENTED_LEVELS = 32;

/**
 * Indents a JSON object or array, and returns null for other text. It copies every token, because parsing
 * would round numbers and drop repeated keys.
 */
export function indentedJson(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let depth = 0;
  const lineBreak = (change) => `\n${"  ".repeat(Math.min((depth += change), INDENTED_LEVELS))}`;
  return text.match(JSON_TOKEN).map((token) => {
    if (token === "{" || token === "[") return token + lineBreak(1);
    if (token === "}" || token === "]") return lineBreak(-1) + token;
    if (token === ",") return token + lineBreak(0);
    return token === ":" ? ": " : token;
  }).join("");
}

/** Shows bytes as the server sent them: as text, or in hex. */
export function bytes(value, options) {
  const content = value.hex
    ? [h("span", { class: "escape" }, "hex"), " ", value.hex.match(/../g).join(" ")]
    : visible(value.text, options);
  return [content,
    value.truncated && h("span", { class: "muted" }, `… (truncated; ${size(value.size)} in all)`)];
}
