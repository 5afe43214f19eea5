// Calls to the server, and polling.

const POLL_INTERVAL = 2000;
/** Figures that are older than this no longer pass for live ones. */
export const STALE_AGE = 5000;
const TICK = 1000;

/** `code` is the name of a peerq error code. */
export class ApiError extends Error {
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

// A refusal can arrive after the user has logged in again, and must not end the new session.
let logins = 0;

/** Makes one call. If the session has ended, the window also gets the event `loggedout`. */
export async function call(name, parameters = {}, signal = null) {
  const loginsBefore = logins;
  let response;
  try {
    response = await fetch(`api/${name}`, {
      method: "POST",
      headers: { "Content-Type": "application/json", "X-Peerq-Dashboard": "1" },
      body: JSON.stringify(parameters),
      signal,
    });
  } catch {
    throw new ApiError("unreachable", "the server cannot be reached");
  }
  const reply = await response.json().catch(() => null);
  if (response.ok && name === "login") ++logins;
  if (response.ok && reply) return reply;
  if (reply?.error === "auth_required" && logins === loginsBefore) dispatchEvent(new Event("loggedout"));
  throw new ApiError(reply?.error ?? "unreachable",
    reply?.message ?? `the server answered with status ${response.status}`);
}

/** The last figures of a queue are of no use once it was deleted, or the user has lost the right to it. */
export const unlessGone = (queue, error) =>
  (["queue_not_found", "permission_denied"].includes(error?.code) ? null : queue);

/**
 * Calls `load` and then `show(data, error)` repeatedly while the tab is visible, until `signal` is aborted.
 * After an error, `data` is the last good result, and `error.age` is its age. A server that is slow to answer
 * counts as an error until it does. Returns a function that polls at once.
 *
 * A `load` that `scans` may take long, and is followed by a pause of ten times as long.
 */
export function poll(signal, load, show, { scans = false } = {}) {
  let data = null;
  let loadedAt = Date.now();
  let timer;
  let latest = 0;
  const age = () => Date.now() - loadedAt;
  const report = (error) => show(data, error && Object.assign(error, { age: age() }));

  function reportSilence() {
    if (signal.aborted) return;
    timer = setTimeout(reportSilence, TICK);
    report(new ApiError("unreachable", "the server does not answer"));
  }

  async function refresh() {
    clearTimeout(timer);
    if (signal.aborted || document.hidden) return;
    const round = ++latest;
    const askedAt = Date.now();
    if (!scans) timer = setTimeout(reportSilence, Math.max(STALE_AGE - age(), TICK));
    const { value, error } = await load().then((value) => ({ value }), (error) => ({ error }));
    if (signal.aborted || round !== latest) return;
    if (value) [data, loadedAt] = [value, Date.now()];
    clearTimeout(timer);
    timer = setTimeout(refresh, Math.max(POLL_INTERVAL, scans && !error ? 10 * (Date.now() - askedAt) : 0));
    report(error);
  }
  document.addEventListener("visibilitychange", refresh, { signal });
  queueMicrotask(() => {
    if (!scans) show(null);
    refresh();
  });
  return refresh;
}
