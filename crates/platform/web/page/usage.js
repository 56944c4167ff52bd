// Sizes: of everything in one list, and as cells for the lists of other views.

import { ask, knownBuckets } from "./api.js";
import { h, line, table } from "./dom.js";
import { size } from "./format.js";
import { mayUse } from "./permissions.js";
import { lookAgain, view } from "./view.js";
import { address, heading, here, listing, note, tabs } from "./widgets.js";

const keysOf = ({ name }, buckets) => address("keys", { db: buckets.find((it) => it.name === name)?.number ?? name });

/** For each kind its title, and the address of one of its things. */
const KINDS = {
  "sql-database": ["SQL databases", ({ name }) => address("sql", { database: name })],
  "sql-table": ["SQL tables", ({ name, database }) => address("sql", { database, table: name })],
  "sql-binlog": ["Binlog", () => address("sql")],
  "topic": ["Topics", ({ name }) => address("topics", { topic: name })],
  "s3-bucket": ["S3 buckets", ({ name }) => address("files", { bucket: name })],
  "redis-database": ["Redis databases", keysOf],
  "key-bucket": ["Key buckets", keysOf],
  "cache": ["Caches", keysOf],
};

/** The `items` that the user may see or the `total` of all, their `meaning`, and the `failures`. */
export const measure = (parameters = {}) => ask(`/v1/usage?${new URLSearchParams(parameters)}`);

/** The size of some items, or null if one is still being counted. */
const total = (items) => (items.some((it) => it.bytes === null) ? null : items.reduce((sum, it) => sum + it.bytes, 0));

/** A function that makes the table cell with the size of a named thing. The figure comes later, so no list waits for it. */
export function sizeCells(parameters) {
  const none = { items: [] };
  const found = (mayUse("usage") ? measure(parameters).catch(() => none) : Promise.resolve(none))
    .then(({ items, meaning }) => [new Map(items.map((it) => [it.name, it.bytes])), meaning]);
  return (name) => {
    const figure = h("span", {}, "…");
    found.then(([sizes, meaning]) => Object.assign(figure, { textContent: size(sizes.get(name)), title: meaning ?? "" }));
    return { figure };
  };
}

export default function usage(query) {
  const body = view(async () => {
    // The disks need the same right as the first view: that of the status.
    const [{ items, meaning, failures }, buckets, disks] = await Promise.all([
      measure(), mayUse("buckets") ? knownBuckets() : [], mayUse("") ? ask("/v1/usage/disks").catch((error) => ({ error })) : null,
    ]);
    const ofKind = Object.groupBy(items, (it) => it.kind);
    const kinds = Object.keys(KINDS).filter((kind) => kind in ofKind);
    const kind = kinds.includes(query.get("kind")) ? query.get("kind") : kinds[0];
    const titles = Object.fromEntries(kinds.map((it) => [it, `${KINDS[it][0]}: ${size(total(ofKind[it]))}`]));
    return [
      note(meaning),
      failures.map((it) => h("p", { class: "poor" }, `${it.kinds.map((kind) => KINDS[kind]?.[0] ?? kind).join(", ")}: ${it.reason}`)),
      kind ? [tabs("Kind", titles, kind, (kind) => here({ kind, page: null, filter: null })), list(kind, ofKind[kind], buckets)] : note("There is nothing that you may see."),
      disks && [h("h2", {}, "On the disks"), disks.error ? h("p", { class: "poor" }, disks.error.message) : diskParts(disks)],
    ];
  });
  return h("div", {}, heading("Sizes", lookAgain(body.again)), body);
}

/** What all nodes store, in parts that add up to the total. */
function diskParts({ total_bytes, parts, nodes }) {
  const silent = nodes.filter((it) => it.bytes === null).map((it) => `n${it.node}`);
  const row = (it) => [it.part, { figure: size(it.bytes) }, h("meter", { max: total_bytes || 1, value: it.bytes, "aria-label": `Share of ${it.part}` }), it.meaning];
  return [
    note(`The nodes store ${size(total_bytes)}${silent.length ? `, without ${silent.join(", ")}, which did not answer` : ""}.`),
    table(["part", "size", "share", "what it is"], parts.filter((it) => it.bytes > 0).map(row)),
  ];
}

function list(kind, items, buckets) {
  const text = ({ database, name }) => (database === undefined ? name : `${database}.${name}`);
  const max = total(items.filter((it) => it.bytes !== null)) || 1;
  const row = (it) => [
    h("a", { href: KINDS[kind][1](it, buckets), class: "data" }, line(text(it))),
    { figure: it.bytes === null ? "counting" : size(it.bytes) },
    h("meter", { max, value: it.bytes ?? 0, "aria-label": `Share of ${line(text(it))}` }),
  ];
  return listing(["name", "size", "share"], items, { noun: "item", text, row });
}
