// What load balancers keep in the cluster: servers that registered or are drained, and who has an address.
//
// Balancers with `share = "NAME"` keep the hash balance:NAME, whose form `src/shared.rs` gives, and take
// over what is written there. What their own checks find, each of them knows alone.

import { button, quoted } from "./action.js";
import * as api from "./api.js";
import { h, label, line } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { paged } from "./widgets.js";

const SHARE = "balance:";
const ADDRESS = "balance:address:";
/** A mark that no balancer made. */
const MARK = JSON.stringify({ by: 0, beat: 0, record: null });

export default function services(at) {
  const chosen = at.get("share") ?? "";
  const name = h("input", { type: "search", placeholder: "all", value: chosen });
  const choose = (event) => {
    event.preventDefault();
    location.hash = link(name.value);
  };
  const page = h("div", {}, h("h1", {}, "Balanced services"),
    h("form", { onsubmit: choose }, label("Share  ( / )", name), h("button", { class: "main" }, "Show")));
  const all = async () => {
    const keys = chosen ? [SHARE + chosen] : await walk(page, (cursor) => ["SCAN", cursor, "MATCH", `${SHARE}*`, "TYPE", "hash"]);
    return keys.length ? keys.map(share) : h("p", {}, "No balancer shares its servers. To share them, set ", h("code", {}, 'share = "NAME"'), " in the balancer's configuration.");
  };
  page.append(view(all), view(() => addresses(page)),
    h("p", { class: "faint" }, "To see the servers in a balancer's configuration file and the results of its health checks, run ", h("code", {}, "underpin service list"), "."));
  return page;
}

const link = (share) => `#/services?${new URLSearchParams({ share })}`;

/** All names that a command of SCAN's kind finds, as long as the page is shown. */
async function walk(page, words) {
  const found = new Set();
  let cursor = "0";
  do {
    const [next, names] = await api.redis([...words(cursor), "COUNT", 10_000]);
    for (const name of names) if (typeof name === "string") found.add(name);
    cursor = String(next);
  } while (cursor !== "0" && page.isConnected);
  return [...found].sort();
}

function share(key) {
  const name = key.slice(SHARE.length);
  return [h("h2", {}, "Share ", h("a", { href: link(name) }, line(name))), view(async (again) => {
    const rows = servers(await api.redis(["HGETALL", key])).map((server) => row(key, server, again));
    return [
      rows.length ? paged(["service", "server", "state", "weight", "zone and tags", "lease", ""], rows) : h("p", {}, "It has no server."),
      h("div", { class: "row" }, lookAgain(again)),
    ];
  })];
}

/** The servers of a share, in order. Fields of another form are left out, as balancers do. */
function servers(flat) {
  const found = new Map();
  for (const [topic, text] of api.pairs(flat).map((pair) => pair.map(parsed))) {
    const about = topic?.Record ?? topic?.Mark;
    if (!Array.isArray(about)) continue;
    const [service, id] = about;
    const place = JSON.stringify(about);
    found.set(place, { service, id, ...found.get(place), ...(topic.Mark ? { drained: true } : { record: text?.record }) });
  }
  return [...found.keys()].sort().map((place) => found.get(place));
}

function parsed(text) {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function row(key, { service, id, record, drained }, again) {
  const server = record?.server ?? {};
  const [well, why] = record?.told ?? [true];
  const mark = JSON.stringify({ Mark: [service, id] });
  const turn = () => ({
    cli: `underpin service ${drained ? "undrain" : "drain"} ${quoted(service)} ${quoted(id)}`,
    run: () => api.redis(drained ? ["HDEL", key, mark] : ["HSET", key, mark, MARK]),
  });
  const verb = drained ? "Take back" : "Drain";
  return [
    { data: service },
    { data: server.address && server.address !== id ? `${id} at ${server.address}` : id },
    drained || server.drain ? h("span", { class: "poor" }, "▲ drained") : well ? "registered" : h("span", { class: "bad" }, `✖ ill ${line(why)}`),
    server.weight,
    [server.zone, server.tags].flat().filter((it) => it).map(line).join(", ") || null,
    record?.lease ? `${record.lease / 1000} s` : null,
    button(verb, turn, { label: `${verb} ${line(id)} of ${line(service)}`, confirm: !drained && `Send nothing new to ${line(id)}?`, then: again }),
  ];
}

/** Addresses that move between balancers are locks. */
async function addresses(page) {
  const names = await walk(page, (cursor) => ["LOCK.SCAN", cursor, "MATCH", `${ADDRESS}*`]);
  const locks = await api.each(names.map((name) => ["LOCK.SHOW", name]));
  const rows = names.flatMap((name, at) => {
    if (!Array.isArray(locks[at])) return [];
    const { holders, waiting } = api.named(locks[at]);
    return [[{ data: name.slice(ADDRESS.length) }, holders.map((it) => line(api.named(it).owner)).join(", "), waiting.length]];
  });
  return rows.length > 0 && [h("h2", {}, "Addresses"), paged(["address", "is with", "standing by"], rows)];
}
