// Settings: each one's value on the nodes, and where that comes from.

import { call } from "./api.js";
import { h } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading, here, listing, note, tabs } from "./widgets.js";

/** The lists, each with its title and the test for its settings. */
const LISTS = {
  cluster: ["Of the cluster", (it) => it.live],
  set: ["Not at their defaults", (it) => it.values.some(({ origin, ignored }) => origin !== "default" || ignored)],
  node: ["Of each node", (it) => !it.live],
};
const ORIGINS = {
  default: "the default", file: "the node's file", environment: "the node's environment", cluster: "the cluster", flag: "the flag --set",
};

const named = (nodes) => nodes.map((node) => `n${node}`).join(", ");

export default function settings(query) {
  const kind = Object.hasOwn(LISTS, query.get("kind")) ? query.get("kind") : "cluster";
  const body = view(async () => {
    const { settings, silent, current } = await call("/v1/settings");
    const titles = Object.fromEntries(Object.entries(LISTS).map(([name, [title]]) => [name, title]));
    const text = (it) => [it.name, ...Object.values(it.aliases)].join(" ");
    return [
      note("Change a setting of the cluster with: underpin config set NAME VALUE. One of a node is in its file, and needs a restart."),
      !current && h("p", { class: "poor" }, "The cluster's store is out of reach. These are the values that the nodes last read."),
      silent.length > 0 && h("p", { class: "poor" }, `These nodes did not answer: ${named(silent)}.`),
      tabs("Settings", titles, kind, (kind) => here({ kind, page: null, filter: null })),
      listing(["name", "value", "from", "meaning"], settings.filter(LISTS[kind][1]), { noun: "setting", text, row }),
    ];
  });
  return h("div", {}, heading("Settings", lookAgain(body.again)), body);
}

function row({ name, about, aliases, values }) {
  const where = (it) => (values.length > 1 ? ` on ${named(it.nodes)}` : "");
  const each = (show) => h("div", {}, values.map((it) => h("div", {}, show(it) + where(it))));
  const others = Object.entries(aliases).map(([protocol, alias]) => ` In ${protocol}, it is ${alias}.`);
  return [
    h("span", { class: "data" }, name),
    each(({ value }) => (value === null ? "not set" : JSON.stringify(value))),
    each(({ origin, ignored }) => ORIGINS[origin] + (ignored ? ` (${ignored})` : "")),
    (about ?? "") + others.join(""),
  ];
}
