// Caches: the databases and buckets with a size limit, how full they are, and their limits.

import { button, form, redis as plan } from "./action.js";
import * as api from "./api.js";
import { chooser } from "./buckets.js";
import { h, label, line, table } from "./dom.js";
import { counted, size } from "./format.js";
import { mayUse } from "./permissions.js";
import { view } from "./view.js";
import { address, choice, heading, note } from "./widgets.js";

const MIB = 2 ** 20;
/** What each policy evicts. */
const POLICIES = {
  "allkeys-lru": "The least recently used keys",
  "volatile-lru": "The least recently used keys with a TTL",
  "volatile-ttl": "The keys that expire first",
  "noeviction": "Nothing: writes fail",
};

export default function caches() {
  const list = view(async (again) => {
    const { caches, keys, nodes } = await api.overview();
    if (caches.length === 0) return note("No database or bucket has a limit, so no key is ever evicted.");
    const silent = nodes.filter((it) => it.leads === null).map((it) => `n${it.node}`);
    const evicted = nodes.reduce((total, it) => total + it.evicted_keys, 0);
    const rows = caches.map((cache) => row(cache, keys.find((it) => it.bucket === cache.bucket)?.keys ?? 0, again));
    return [
      table(["cache", "keys", "used", "limit", "evicts", ""], rows),
      note(`Sizes are estimates for one replica. The nodes have evicted ${counted(evicted, "key")} since they started.`,
        silent.length > 0 && ` These nodes did not answer: ${silent.join(", ")}.`),
    ];
  }, { isLive: true });
  return h("div", {}, heading("Caches"), list, mayUse("buckets") && [h("h2", {}, "Make a cache, or change its limit"), maker(list.again)]);
}

function row({ bucket, name, used_bytes, limit_bytes, policy }, keys, then) {
  const title = /^\d+$/.test(name) ? `database ${name}` : line(name);
  return [
    h("a", { href: address("keys", { db: bucket }) }, title), keys,
    h("span", {}, h("meter", { max: limit_bytes, value: used_bytes, "aria-label": `Use of ${title}` }), ` ${size(used_bytes)}`),
    size(limit_bytes), POLICIES[policy] ?? policy,
    !mayUse("buckets") ? "" : button("Lift the limit", () => plan(["UNDERPIN.BUCKET", "LIMIT", name, 0]),
      { label: `Lift the limit of ${title}`, confirm: `Lift the limit of ${title}? It can then fill the disks.`, then }),
  ];
}

function maker(then) {
  const [db, policy] = [chooser("1"), choice(POLICIES, "allkeys-lru")];
  const mib = h("input", { type: "number", min: 1, value: 100, required: true });
  const name = () => db.selectedOptions[0].text;
  const confirm = () => `Limit ${/^\d+$/.test(name()) ? "database " : ""}${name()} to ${size(mib.value * MIB)}? ` +
    (policy.value === "noeviction" ? "Writes beyond that fail." : "Keys beyond that are deleted permanently, also those that it has now.");
  return form("Set the limit", [label("Database or bucket", db), label("Limit in MiB", mib), label("Evicts", policy)],
    () => plan(["UNDERPIN.BUCKET", "LIMIT", name(), mib.value * MIB, policy.value]), { confirm, then });
}
