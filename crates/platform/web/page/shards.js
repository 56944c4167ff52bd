// The shards of all buckets and services, with the moves that are under way or planned.

import * as api from "./api.js";
import { h, line } from "./dom.js";
import { size } from "./format.js";
import { lookAgain, view } from "./view.js";
import { address, badge, facts, heading, listing, note } from "./widgets.js";

const HEADS = ["shard", "bucket", "nodes", "leader", "size", "requests/s", "state"];

export default function shards() {
  const list = view(async (_, node) => {
    const [all, planned] = await Promise.all([api.shards(), api.redis(["UNDERPIN.SHARD", "PLAN"])]);
    node.itemCount = all.length;
    const [changing, resting] = [all.filter(change), all.filter((it) => !change(it))];
    const text = (it) => `s${it.shard} ${line(it.bucket)} ${nodesOf(it)} ${change(it) ?? ""}`;
    return [
      facts([
        ["Shards", all.length.toLocaleString("en")],
        ["Size of one replica each", size(all.reduce((total, it) => total + it.bytes, 0))],
        ["Moving, splitting or merging", changing.length],
        ["Without a leader", all.filter((it) => !(it.leader > 0)).length],
      ]),
      h("h2", {}, "Planned moves"),
      planned.length > 0 ? h("pre", {}, planned.join("\n")) : note("The controller plans no move."),
      h("h2", {}, "Shards of buckets and services"),
      listing(HEADS, [...changing, ...resting], { noun: "shard", text, row }),
    ];
  }, { isLive: true });
  return h("div", {}, heading("Shards", lookAgain(list.again)), list);
}

const nodesOf = (shard) => shard.nodes.map((node) => `n${node}`).join(" ");

/** What is happening to a shard, or null. */
function change(shard) {
  if (shard["split-from"]) return `splitting from s${shard["split-from"]}`;
  if (shard["merging-into"]) return `merging into s${shard["merging-into"]}`;
  return shard.moving ? "moving" : null;
}

function row(shard) {
  const name = line(shard.bucket);
  return [
    `s${shard.shard}`,
    // The buckets of services begin with an underscore, and have no page.
    name.startsWith("_") ? name : h("a", { href: address("buckets", { name }) }, name),
    nodesOf(shard),
    shard.leader > 0 ? `n${shard.leader}` : badge("none", "bad"),
    { figure: size(shard.bytes) },
    shard.requests,
    change(shard) ? badge(change(shard), "poor") : "in place",
  ];
}
