// The footer's links to plain routes of the server.
//
// A link cannot carry the token of a session. So for a user who has one, a route that needs a login
// is fetched, and shown as a view.

import * as api from "./api.js";
import { h } from "./dom.js";
import { mayFetch, needsLogin } from "./permissions.js";
import { lookAgain, view } from "./view.js";
import { address, heading, note } from "./widgets.js";

/** Each link, by the path of its route. */
const links = new Map([...document.querySelectorAll("footer a")].map((link) => [link.getAttribute("href").slice(1), link]));

/** Shows the links that work for this user, or for a visitor who has yet to log in. */
export function offer(isAdmitted) {
  for (const [path, link] of links) {
    link.hidden = needsLogin(path) && !(isAdmitted && mayFetch(path));
    link.setAttribute("href", needsLogin(path) && api.hasSession() ? address("route", { path }) : api.located(path));
  }
}

/** The answer of one of these routes. */
export function route(query) {
  const path = query.get("path");
  if (!links.has(path)) return note("The footer has no link to this route.");
  const body = view(async () => h("pre", {}, await api.text(path)));
  return h("div", {}, heading(path, lookAgain(body.again)), body);
}
