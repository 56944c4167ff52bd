// The frame of the web page: which of its parts is shown, and how the cluster is.
//
// The address says what is shown: #/keys?db=0&match=user:* is the part "keys" with two words, so what
// somebody sees can be sent to somebody else. A part is a function in a file of its own; it is given the
// words and returns an element, whose `onstatus` is called with each status. A new part is a file, a line
// in PARTS and in `page.rs`, a title in `sidebar.js`, and the right that it needs in `permissions.js`.
// `dom.js` makes elements, `api.js` asks the server, `view.js` shows what it answers, `action.js` does things
// and says how a shell would, and `widgets.js`, `charts.js` and `format.js` have what several parts share.

import { where } from "./action.js";
import * as api from "./api.js";
import archive from "./archive.js";
import buckets from "./buckets.js";
import caches from "./caches.js";
import console_ from "./console.js";
import { h } from "./dom.js";
import * as footer from "./footer.js";
import * as health from "./health.js";
import ids from "./ids.js";
import keys, { forget } from "./keys.js";
import locks from "./locks.js";
import login, { who } from "./login.js";
import overview from "./overview.js";
import * as permissions from "./permissions.js";
import { scrollBack } from "./place.js";
import requests from "./requests.js";
import search from "./search.js";
import settings from "./settings.js";
import shards from "./shards.js";
import * as sidebar from "./sidebar.js";
import slow from "./slow.js";
import slowRequests from "./slow-requests.js";
import * as tabs from "./tabs.js";
import tree from "./tree.js";
import usage from "./usage.js";
import users from "./users.js";
import { trouble } from "./view.js";
import { address, current, go, heading, note } from "./widgets.js";

const PARTS = {
  route: footer.route,
  "": overview, requests, usage, shards, archive, users, settings, search, buckets, caches, keys, tree, locks, ids, slow,
  console: console_, "slow-requests": slowRequests, ...tabs,
};
/** These views come with any right or with several, so they are no place to begin. */
const FOR_ALL = ["availability", "requests", "slow-requests", "usage", "rpc", "lab"];
const EVERY_MS = 2000;
/** A node counts as silent when it has not answered for so long. */
const PATIENCE_MS = 5000;

const page = document.getElementById("page");
const scroller = document.getElementById("scroll");
const wanted = document.querySelector("#search input");
/** The newest status. */
let known = null;
let admitted = false;
let shownAt = null;

function show() {
  const [asked, words] = current();
  const name = Object.hasOwn(PARTS, asked) ? asked : "";
  const part = PARTS[name];
  sidebar.mark(name);
  const moved = shownAt !== name;
  shownAt = name;
  if (moved) forget();
  if (moved) document.getElementById("command").hidden = true;
  wanted.value = part === search ? words.get("q") : "";
  page.replaceChildren(!permissions.isServed(name) ? withoutData(name)
    : part === overview && !permissions.mayUse("") ? withoutStatus() : drawn(part, words));
  // Keys scroll what has the focus.
  if (moved) scroller.focus({ preventScroll: true });
  scrollBack(moved);
  tell();
}

/** An address that was edited by hand can make a part fail. */
function drawn(part, words) {
  try {
    return part(words);
  } catch (error) {
    return trouble(error);
  }
}

const withoutStatus = () => h("div", {}, heading("Overview"),
  note("The overview needs the rule +underpin.status. The menu has the views that you may use."));

const withoutData = (name) => h("div", {}, heading(sidebar.titles.get(name)),
  note("This cluster is a standby or has been replaced by one, so it serves no data. Use the primary's page for this view."));

function tell() {
  if (known) page.firstElementChild?.onstatus?.(known);
}

/** Asks who this is; everything else waits for it. Nothing stays of what the last user saw. */
function ask(why) {
  admitted = false;
  health.heard(null);
  document.querySelector("dialog")?.close();
  document.getElementById("command").hidden = true;
  wanted.value = "";
  sidebar.offer(() => false);
  footer.offer(false);
  page.replaceChildren(login(why));
  document.getElementById("who").replaceChildren();
  api.forgetSession();
}

function admit() {
  admitted = true;
  document.getElementById("who").replaceChildren(who(() => page.replaceChildren(login("You are using the page as the user default."))));
  const first = [...sidebar.titles.keys()].find((name) => permissions.mayUse(name) && !FOR_ALL.includes(name));
  if (current()[0] === "" && first) history.replaceState(null, "", address(first));
  show();
}

/** Without the right to the status, asking for the permissions shows whether the node and the session last. */
async function look() {
  const stateBefore = permissions.state;
  if (!known) await permissions.load();
  known = permissions.mayUse("") ? await api.status().catch((error) => (api.isForbidden(error) ? null : Promise.reject(error))) : null;
  if (known && known.state !== permissions.state) await permissions.load();
  sidebar.offer(permissions.mayUse);
  footer.offer(true);
  health.heard(known);
  if (admitted && permissions.state !== stateBefore) show();
  const own = known?.nodes.find((node) => node.status)?.status;
  const here = own?.nodes.find((node) => node.node === own.node);
  if (here?.client_address) where.redis = here.client_address;
}

/** Looks at the cluster, again and again, for as long as it lets us. */
async function follow() {
  const impatience = setTimeout(health.silent, PATIENCE_MS);
  try {
    if (!admitted || !document.hidden) await look();
    admitted ? tell() : admit();
  } catch (error) {
    if (error.status === 403) return ask(error.message);
    if (error.status === 401) {
      return ask(api.hasSession() ? "Your session has ended."
        : api.user() === null ? "This cluster requires a login." : `This cluster has no enabled user ${api.user()}.`);
    }
    health.silent();
    if (!admitted) page.replaceChildren(trouble(error));
  } finally {
    clearTimeout(impatience);
  }
  setTimeout(follow, EVERY_MS);
}

/** Where ZooKeeper's clients connect, for command lines. */
async function findTree() {
  const told = await (await fetch("./commands/configuration")).json().catch(() => ({}));
  if (told.client_port && told.client_port !== 2181) where.tree = `${location.hostname}:${told.client_port}`;
}

addEventListener("hashchange", () => admitted && show());
// A browser keeps a page that it has left, for Back. Its user may have logged out by then.
addEventListener("pagehide", (event) => event.persisted && document.body.replaceChildren());
addEventListener("pageshow", (event) => event.persisted && location.reload());
addEventListener("keydown", (event) => {
  const isGlobal = event.key === "k" && (event.ctrlKey || event.metaKey);
  if (!isGlobal && (event.key !== "/" || event.target.closest("input, textarea, select, dialog"))) return;
  event.preventDefault();
  ((!isGlobal && page.querySelector("input[type=search]")) || wanted).focus();
});
document.getElementById("search").addEventListener("submit", (event) => {
  event.preventDefault();
  go(address("search", { q: wanted.value }));
});
sidebar.build(PARTS);
findTree();
api.identify().then(follow);
