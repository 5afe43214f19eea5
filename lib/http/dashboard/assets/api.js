// Calls to the server, and polling.

const POLL_INTERVAL = 2000;

/** `code` is the name of a peerq error code. */
export class ApiError extends Error {
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/** Makes one call. If the session has ended, the window also gets the event `loggedout`. */
export async function call(name, parameters = {}, signal = null) {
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
  if (response.ok && reply) return reply;
  if (reply?.error === "auth_required") dispatchEvent(new Event("loggedout"));
  throw new ApiError(reply?.error, reply?.message ?? `the server answered with status ${response.status}`);
}

/**
 * Calls `load` and then `show(data, error)` repeatedly while the tab is visible, until `signal` is aborted.
 * After an error, `data` is the last good result. Returns a function that polls at once.
 */
export function poll(signal, load, show) {
  let data = null;
  let timer;
  let latest = 0;
  async function refresh() {
    clearTimeout(timer);
    if (signal.aborted || document.hidden) return;
    const round = ++latest;
    const outcome = await load().then((value) => ({ value }), (error) => ({ error }));
    if (signal.aborted || round !== latest) return;
    data = outcome.value ?? data;
    timer = setTimeout(refresh, POLL_INTERVAL);
    show(data, outcome.error);
  }
  document.addEventListener("visibilitychange", refresh, { signal });
  queueMicrotask(() => {
    show(null);
    refresh();
  });
  return refresh;
}
