// The frame of the dashboard: login, navigation, and the choice of the page by the URL's fragment.

import { call, poll } from "./api.js";
import { clusterPage } from "./cluster_page.js";
import { deadLetterSearchPage } from "./dead_letter_search_page.js";
import { deadLettersPage } from "./dead_letters_page.js";
import { h, patch } from "./dom.js";
import { currentLocation, leaveMessage } from "./location.js";
import { openMessage } from "./message_dialog.js";
import { queuePage } from "./queue_page.js";
import { queuesPage } from "./queues_page.js";
import { topicsPage } from "./topics_page.js";
import { badge, button, card, field, form, status, toast } from "./widgets.js";

// `showQueue` shows the page of one queue. It returns `refresh`, which is called after a message was changed,
// and optionally `navigate`, which gets the parameters of the URL whenever they change.
const SECTIONS = [
  { path: "queues", title: "Queues", show: queuesPage, showQueue: queuePage },
  { path: "topics", title: "Topics", show: topicsPage },
  { path: "dead-letters", title: "Dead letters", show: deadLettersPage, showQueue: deadLetterSearchPage },
  { path: "cluster", title: "Cluster", show: clusterPage, needsAdministrator: true },
];

const main = document.getElementById("main");
// Null until the server has answered. Its `user` is null if nobody is logged in.
let session = null;
// Aborted when the page is left, which ends its polling.
let page = new AbortController();
// The `path` and `queue` of the page, and what its `showQueue` returned. Null for other pages.
let queueView = null;

function setSession(value) {
  session = value;
  route();
}

function showHeader(current) {
  const link = (section) =>
    h("a", { href: `#/${section.path}`, "aria-current": section === current && "page" }, section.title);
  const logOut = () => call("logout").then(setSession, (error) => toast(`Not logged out: ${error.message}.`));
  patch(document.getElementById("header"),
    h("a", { class: "brand", href: "#/queues", title: session?.version && `Version ${session.version}` },
      h("img", { src: "icon.svg", alt: "" }), "peerq"),
    current && [
      h("nav", { "aria-label": "Sections" },
        SECTIONS.filter((section) => session.administrator || !section.needsAdministrator).map(link)),
      h("div", { class: "account" }, session.insecure
        ? badge("insecure: no login", "warn")
        : [h("span", { class: "muted" }, session.user), button("Log out", logOut)]),
    ]);
}

function showLogin() {
  const fields = [
    field("User",
      h("input", { name: "user", required: true, autocomplete: "username", autocapitalize: "none" })),
    field("Password", h("input", {
      name: "password", type: "password", required: true, autocomplete: "current-password",
    })),
  ];
  const submit = h("button", { type: "submit", class: "primary" }, "Log in");
  main.append(h("div", { class: "login" },
    card("login", h("h1", {}, "Log in"),
      form(fields, submit, (values) => call("login", values).then(setSession))),
    h("p", { class: "muted" },
      "Any peerq user with a password can log in. To create one, run this on the server:"),
    h("pre", {}, "peerq --server ADDRESS user add NAME \\\n  --administrator --new-password-file FILE")));
  main.querySelector("input").focus();
}

function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close("navigated");
}

/** Shows the search and the message that the URL names, without loading the page again. */
function applyParameters() {
  const { message, ...parameters } = currentLocation().parameters;
  closeDialogs();
  queueView.navigate?.(parameters);
  if (!message) return;
  const dialog = openMessage(queueView.queue, message, queueView.refresh);
  dialog.addEventListener("close", () => {
    if (dialog.returnValue !== "navigated") leaveMessage();
  });
}

function route() {
  page.abort();
  page = new AbortController();
  queueView = null;
  closeDialogs();
  main.replaceChildren();
  document.title = "peerq";
  if (!session) {
    showHeader();
    poll(page.signal, () => call("session"), (reply, error) =>
      (reply ? setSession(reply) : patch(main, status(null, error))));
  } else if (session.user === null) {
    showHeader();
    showLogin();
  } else {
    const { path, name } = currentLocation();
    const section = SECTIONS.find((candidate) => candidate.path === path) ?? SECTIONS[0];
    const queue = section.path === path && section.showQueue && name;
    document.title = `${queue || section.title} · peerq`;
    showHeader(section);
    if (queue) queueView = { path, queue, ...section.showQueue(main, page.signal, queue) };
    else section.show(main, page.signal, session);
    main.focus({ preventScroll: true });
    if (queue) applyParameters();
  }
}

addEventListener("hashchange", () => {
  const { path, name } = currentLocation();
  if (queueView && queueView.path === path && queueView.queue === name) applyParameters();
  else route();
});
addEventListener("loggedout", () => {
  if (session?.user === null) return;
  toast("Your session has ended.");
  setSession({ user: null });
});
route();
