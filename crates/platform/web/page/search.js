// The search over all names. The server lists only what the user may see.
//
// A service joins in with a property `search` of its view's function. It maps a kind of thing, such as
// "Topics", to a function that is given the wanted text and resolves to `[name, address]` pairs. Those
// need not all contain the text.

import * as api from "./api.js";
import { h, line } from "./dom.js";
import { isServed, mayUse } from "./permissions.js";
import { titles } from "./sidebar.js";
import * as services from "./tabs.js";
import { trouble } from "./view.js";
import { address, heading, note } from "./widgets.js";

const SHOWN_MAX = 50;

const SOURCES = {
  "Pages": async () => [...titles].filter(([name]) => mayUse(name)).map(([name, title]) => [title, address(name)]),
  ...Object.assign({}, ...Object.values(services).map((view) => view.search)),
  "Key buckets": async () => (await api.knownBuckets()).map((it) => [it.name, address("keys", { db: it.number })]),
  "ID namespaces": async () => (await api.redis(["ID.NAMES"])).map((name) => [name, address("ids")]),
  "Users": async () => (await api.redis(["ACL", "USERS"])).map((name) => [name, address("users", { filter: line(name) })]),
};

/** The view whose data a source lists, unless the source works in every state of the cluster. */
const VIEWS = {
  "ID namespaces": "ids",
  ...Object.fromEntries(Object.entries(services).flatMap(([name, view]) => Object.keys(view.search ?? {}).map((kind) => [kind, name]))),
};

/** The sources that this user was refused. Refusals are logged, so one is enough. */
const refused = new Set();

export default function search(query) {
  const wanted = query.get("q")?.trim() ?? "";
  if (wanted === "") return h("div", {}, heading("Search"), note("Type a part of a name into the search field."));
  const said = h("p", { class: "faint", role: "status" }, "Loading…");
  const kinds = Object.keys(SOURCES).filter((kind) => !refused.has(kind) && isServed(VIEWS[kind] ?? "search"));
  const sections = kinds.map(() => h("section", { hidden: true }));
  Promise.all(kinds.map((kind, at) => fill(sections[at], kind, wanted))).then(() => {
    said.textContent = sections.every((section) => section.hidden) ? "No name contains this text." : "";
  });
  const pattern = `*${wanted.replace(/[\\*?[\]]/g, "\\$&")}*`;
  return h("div", {}, heading(`Search for “${line(wanted)}”`), h("div", { class: "results" }, sections), said,
    mayUse("keys") && note("Keys and objects are too many to list here. ", h("a", { href: address("keys", { match: pattern }) }, "Scan the keys of database 0"),
      ", or open an S3 bucket to search it by prefix."));
}

/** Each source fills its own section, so that a slow one does not hold up the others. */
async function fill(section, kind, wanted) {
  let content;
  try {
    content = matches(await SOURCES[kind](wanted), wanted.toLowerCase());
  } catch (error) {
    if (api.isForbidden(error)) refused.add(kind);
    else content = [trouble(error)];
  }
  section.hidden = !content;
  if (content) section.append(h("h2", {}, kind), ...content);
}

/** The links whose names contain the text; the earlier it stands in a name, the better. */
function matches(pairs, wanted) {
  const found = pairs.map(([name, href]) => ({ name: line(name), href, at: line(name).toLowerCase().indexOf(wanted) }))
    .filter((it) => it.at >= 0).sort((one, other) => one.at - other.at || one.name.length - other.name.length);
  const link = ({ name, href }) => h("li", {}, h("a", { href }, h("span", { class: "mono" }, name)));
  return found.length > 0 && [
    h("ul", { class: "list" }, found.slice(0, SHOWN_MAX).map(link)),
    found.length > SHOWN_MAX ? note(`These are the first ${SHOWN_MAX}. Type more of the name.`) : "",
  ];
}
