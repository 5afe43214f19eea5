// The URL's fragment, `#/SECTION/QUEUE?PARAMETERS`. It holds the search and the open message, so that links
// and the Back button work. Browsers do not send it to the server.

export function currentLocation() {
  const [, page, query] = location.hash.match(/^([^?]*)(.*)$/);
  // A valid queue name needs no decoding.
  const [, path, name] = page.split("/");
  return { page, path, name, parameters: Object.fromEntries(new URLSearchParams(query)) };
}

/** The current URL with other values for some parameters. Null removes one. */
export function urlWith(changes) {
  const { page, parameters } = currentLocation();
  const kept = Object.entries({ ...parameters, ...changes }).filter(([, value]) => value !== null);
  return kept.length > 0 ? `${page}?${new URLSearchParams(kept)}` : page;
}

/** Opens a message above the current page. */
export function goToMessage(id) {
  location.hash = urlWith({ message: id });
  history.replaceState({ followsItsPage: true }, "");
}

/** Removes the message from the URL after its dialog was closed, so that Back does not open it again. */
export function leaveMessage() {
  if (history.state?.followsItsPage) history.back();
  else history.replaceState(null, "", urlWith({ message: null }));
}
