// The frame of the web page: which of its parts is shown, and how the cluster is.
//
// The address says what is shown: #/keys?db=0&match=user:* is the part "keys" with two words, so what
// somebody sees can be sent to somebody else. A part is a function in a file of its own; it is given the
// words and returns an element, whose `onstatus` is called with each status. A new part is a file, a line
// in PARTS and in `page.rs`, and a title in `sidebar.js`. `dom.js` makes elements, `api.js` asks the server,
// `view.js` shows what it answers, `action.js` does things and says how a shell would,
// and `widgets.js`, `charts.js` and `format.js` have what several parts share.

import { where } from "./action.js";
import * as api from "./api.js";
import archive from "./archive.js";
import buckets from "./buckets.js";
import console_ from "./console.js";
import { h } from "./dom.js";
import { counted } from "./format.js";
import ids from "./ids.js";
import keys, { forget } from "./keys.js";
import locks from "./locks.js";
import login, { who } from "./login.js";
import overview from "./overview.js";
import requests from "./requests.js";
import search from "./search.js";
import shards from "./shards.js";
import * as sidebar from "./sidebar.js";
import slow from "./slow.js";
import * as tabs from "./tabs.js";
import tree from "./tree.js";
import users from "./users.js";
import { trouble } from "./view.js";
import { address, current, go, heading, note } from "./widgets.js";

const PARTS = {
  "": overview, requests, shards, archive, users, search, buckets, keys, tree, locks, ids, slow, console: console_, ...tabs,
};
const EVERY_MS = 2000;

const page = document.getElementById("page");
const scroller = document.getElementById("scroll");
const wanted = document.querySelector("#search input");
const health = document.getElementById("health");
/** The newest status. */
let known = null;
/** Why this user is told no status. The other parts may be theirs all the same. */
let forbidden = null;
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
  page.replaceChildren(part === overview && forbidden ? withoutStatus() : drawn(part, words));
  // Keys scroll what has the focus.
  if (moved) scroller.focus({ preventScroll: true });
  if (moved) scroller.scrollTop = 0;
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

const withoutStatus = () => h("div", {}, heading("Overview"), trouble(forbidden),
  note("The other pages show what your permissions allow."));

function tell() {
  if (known) page.firstElementChild?.onstatus?.(known);
}

function sayHealth(word, kind) {
  health.className = kind;
  if (health.textContent !== word) health.textContent = word;
}

/** Asks who this is; everything else waits for it. */
function ask(why) {
  admitted = false;
  sayHealth("", "");
  page.replaceChildren(login(why));
  document.getElementById("who").replaceChildren();
  api.forgetSession();
}

function admit() {
  admitted = true;
  document.getElementById("who").replaceChildren(who(() => page.replaceChildren(login("You are using the page as the user default."))));
  show();
}

async function look() {
  const status = await api.status();
  known = status;
  const own = status.nodes.find((node) => node.status)?.status;
  const here = own?.nodes.find((node) => node.node === own.node);
  if (here?.client_address) where.redis = here.client_address;
  const bad = status.problems.filter((problem) => problem.bad).length;
  const poor = status.problems.length - bad;
  if (bad) sayHealth("✖ Requests are failing", "bad");
  else if (poor) sayHealth(`▲ ${counted(poor, "warning")}`, "poor");
  else sayHealth("● Healthy", "good");
}

/** Looks at the cluster, again and again, for as long as it lets us. */
async function follow() {
  try {
    if (!admitted || !document.hidden) await look();
    admitted ? tell() : admit();
  } catch (error) {
    if (error.message.startsWith("NOPERM")) {
      forbidden = error;
      sayHealth("", "");
      return admit();
    }
    if (error.status === 403) return ask(error.message);
    if (error.status === 401) {
      return ask(api.hasSession() ? "Your session has ended."
        : api.user() === null ? "This cluster requires a login." : `This cluster has no enabled user ${api.user()}.`);
    }
    sayHealth("✖ No answer", "bad");
    if (!admitted) page.replaceChildren(trouble(error));
  }
  setTimeout(follow, EVERY_MS);
}

/** Where ZooKeeper's clients connect, for command lines. */
async function findTree() {
  const told = await (await fetch("./commands/configuration")).json().catch(() => ({}));
  if (told.client_port && told.client_port !== 2181) where.tree = `${location.hostname}:${told.client_port}`;
}

addEventListener("hashchange", () => admitted && show());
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
