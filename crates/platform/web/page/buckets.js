// Buckets beside the sixteen databases, and the shards of those that have their own.

import { button, form, redis as plan } from "./action.js";
import * as api from "./api.js";
import { field, h, label, line } from "./dom.js";
import { size } from "./format.js";
import { mayUse } from "./permissions.js";
import { sizeCells } from "./usage.js";
import { lookAgain, view } from "./view.js";
import { paged } from "./widgets.js";

const DATABASES = 16;

/** By the name that the cluster has for a kind: what people are told, and the words that make one. */
const KINDS = {
  sharded: { text: "keys spread over shards", words: (shards) => ["SHARDS", shards] },
  ordered: { text: "keys in order", words: () => ["ORDERED"] },
  leaderless: { text: "no leader", words: () => [] },
  paxos: { text: "no leader, Paxos for each key", words: () => ["PAXOS"] },
};

export default function buckets(at) {
  if (at.has("name")) return one(at.get("name"));
  const list = view(async (again) => {
    const sizeOf = sizeCells({ kind: "key-bucket,cache" });
    const rows = (await api.buckets()).map((bucket) => row(bucket, sizeOf(bucket.name), again));
    return rows.length ? paged(["bucket", "number", "size", "kind", "replicas", "shards", ""], rows)
      : h("p", {}, "There are only the ", h("a", { href: "#/keys" }, "sixteen databases"), ".");
  });
  return h("div", {}, h("h1", {}, "Key buckets"), list, h("h2", {}, "New bucket"), maker(list.again));
}

/** A choice of the databases and, for whoever may list them, the buckets. Its value is a number for SELECT. */
export function chooser(now) {
  const numbers = new Set([...Array.from({ length: DATABASES }, (_, it) => `${it}`), now]);
  const node = h("select", {}, [...numbers].map((value) => h("option", { value, selected: value === now }, value)));
  const add = ({ name, number }) => {
    const known = [...node.options].find((it) => it.value === `${number}`);
    if (known) known.textContent = line(name);
    else node.append(h("option", { value: number }, line(name)));
  };
  if (mayUse("buckets")) api.knownBuckets().then((all) => all.forEach(add));
  return node;
}

function row({ name, number, kind, copies, read, write, shards }, sizeCell, again) {
  return [
    h("a", { class: "mono", href: `#/keys?db=${number}` }, line(name)),
    `${number}`,
    sizeCell,
    KINDS[kind]?.text ?? kind,
    kind === "leaderless" ? `${copies}: ${read} to read, ${write} to write` : `${copies}`,
    shards && h("a", { href: `#/buckets?${new URLSearchParams({ name })}` }, shards === 1 ? "1 shard" : `${shards} shards`),
    button("Drop", () => plan(["UNDERPIN.BUCKET", "DROP", name]), {
      label: `Drop ${line(name)}`, confirm: `Drop ${line(name)} with all its keys?`, then: again,
    }),
  ];
}

function maker(then) {
  const name = h("input", { required: true, autocapitalize: "off" });
  const copies = h("input", { type: "number", min: 1, max: 9, value: 3, required: true });
  const shards = h("input", { type: "number", min: 1, max: 4096, value: 8, required: true });
  const kind = h("select", { onchange: () => (shards.disabled = kind.value !== "sharded") },
    Object.entries(KINDS).map(([value, { text }]) => h("option", { value }, text)));
  return form("Create", [label("Name", name), label("Kind", kind), label("Replicas", copies), label("Shards", shards)],
    () => plan(["UNDERPIN.BUCKET", "CREATE", name.value, ...KINDS[kind.value].words(shards.value), "COPIES", copies.value]), { then });
}

/** A bucket's shards. */
function one(name) {
  return h("div", {}, h("h1", {}, `Shards of ${line(name)}`), view(async (again) => {
    const bucket = (await api.buckets()).find((it) => it.name === name);
    if (!bucket) throw new Error("This bucket does not exist.");
    const ordered = bucket.kind === "ordered";
    const own = (all) => all.filter((it) => it.bucket === name);
    const shards = own(await api.shards());
    const list = view(async (_, node) => {
      const all = await api.shards();
      node.itemCount = all.length;
      return shardTable(own(all), ordered);
    }, { isLive: true });
    return [
      list,
      h("div", { class: "row" }, lookAgain(again), h("a", { href: `#/keys?db=${bucket.number}` }, "Its keys")),
      h("h2", {}, "Change a shard"), mover(shards, again), ordered && splitter(shards, again),
    ];
  }));
}

function shardTable(shards, ordered) {
  return paged(["shard", ...(ordered ? ["from key"] : []), "nodes", "leader", "size", "requests/s"], shards.map((it) => [
    `s${it.shard}${it["split-from"] ? `, being split from s${it["split-from"]}` : ""}${it["merging-into"] ? `, merging into s${it["merging-into"]}` : ""}`,
    ...(ordered ? [it.from ? { data: it.from } : "the first"] : []),
    it.nodes.map((node) => `n${node}`).join(" "),
    it.leader > 0 ? `n${it.leader}` : h("span", { class: "bad" }, "✖ none"),
    { figure: size(it.bytes) },
    it.requests,
  ]));
}

const shardChoice = (shards) => h("select", {}, shards.map(({ shard }) => h("option", { value: shard }, `s${shard}`)));

function mover(shards, then) {
  const shard = shardChoice(shards);
  const nodes = h("input", { required: true, placeholder: "n1 n2 n4", pattern: " *n?[0-9]+([ ,]+n?[0-9]+)* *", title: "Nodes, such as n1 n2 n4" });
  return form("Move", [label("Shard", shard), label("To nodes", nodes)],
    () => plan(["UNDERPIN.SHARD", "MOVE", shard.value, ...(nodes.value.match(/\d+/g) ?? [])]), { then });
}

function splitter(shards, then) {
  const [shard, key] = [shardChoice(shards), field("", { required: true })];
  return form("Split", [label("Shard", shard), label("From key", key.nodes)],
    () => plan(["UNDERPIN.SHARD", "SPLIT", shard.value, key.word]), { confirm: "Split this shard?", then });
}
