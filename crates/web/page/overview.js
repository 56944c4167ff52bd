// The cluster at a glance: what is wrong and what to do, load, nodes, shards.

import { short } from "./charts.js";
import { h, table } from "./dom.js";
import load from "./load.js";

export default function overview() {
  const problems = h("div", { id: "problems" });
  const facts = h("p", { class: "faint" });
  const coverage = h("p", { class: "faint", id: "coverage" });
  const nodes = h("div");
  const shards = h("div");
  const charts = load();
  let [reports, refreshing] = [[], false];
  const refresh = async (own) => {
    refreshing = true;
    try {
      reports = await charts.refresh();
      const missing = reports.filter((it) => it.leads === null).map((it) => `n${it.node}`);
      coverage.textContent = missing.length ? `The charts cover all nodes except ${missing.join(", ")}, which did not answer.` : "The charts cover all nodes.";
      nodes.replaceChildren(nodesOf(own, reports));
    } catch (error) {
      coverage.textContent = `The charts are not up to date: ${error.message}`;
    }
    refreshing = false;
  };
  const page = h("div", {},
    h("h1", {}, "Cluster"), problems, facts, charts, coverage,
    h("h2", {}, "Nodes"), nodes, h("h2", {}, "Shards"), shards,
    h("p", { class: "faint" }, h("a", { href: "#/buckets" }, "Buckets"), " have shards of their own."));
  page.onstatus = (status) => {
    problems.replaceChildren(...status.problems.map((problem) =>
      h("div", { class: problem.bad ? "problem is-bad" : "problem" },
        h("p", {}, h("strong", {}, problem.what)), h("p", {}, problem.do))));
    const seen = status.nodes.map((node) => node.status).filter((status) => status);
    if (seen.length === 0) return;
    const own = seen[0];
    const size = (own.memory_bytes / 2 ** 20).toLocaleString("en", { maximumFractionDigits: 0 });
    facts.textContent = `Seen from ${seen.map((one) => `n${one.node}`).join(", ")}, version ${own.version}, up ${lasting(own.uptime_ms)}; ` +
      `memory ${size} MiB${own.requests_waiting > 1 ? `, ${own.requests_waiting} requests waiting` : ""}.`;
    nodes.replaceChildren(nodesOf(own, reports));
    if (!refreshing && !document.hidden) refresh(own);
    shards.replaceChildren(shardsOf(seen));
  };
  return page;
}

/** There may be thousands of these; they have a page of their own. */
const ofBucket = (shard) => shard.shard >= 65_536;

function nodesOf(status, reports) {
  const report = (node) => reports.find((it) => it.node === node.node) ?? {};
  const leads = (node) => {
    const led = status.shards.filter((shard) => shard.leader === node.node);
    const kinds = led.filter((shard) => !ofBucket(shard)).map((shard) => shard.kind);
    // This node does not know the leaders of shards of which it has no replica.
    const more = (report(node).leads ?? led.length) - kinds.length;
    return [...kinds, ...(more > 0 ? [`${more} of buckets`] : [])];
  };
  const figure = (value, unit = "") => (value == null ? "–" : `${short(value)}${unit}`);
  const disk = ({ disk, disk_full }) => (disk_full ? h("span", { class: "bad" }, "✖ full") : figure(disk && disk.free_bytes / 1e9, " GB"));
  return table(["node", "state", "zone", "leads", "requests/s", "p99", "disk free", "clients connect to", "clock"], status.nodes.map((node) => [
    `n${node.node}`,
    node.live ? h("span", { class: "good" }, "● up") : h("span", { class: "bad" }, "✖ down"),
    node.zone || "–",
    leads(node).join(", ") || "–",
    figure(report(node).load?.requests_per_s),
    figure(report(node).load?.latency_p99_ms, " ms"),
    disk(report(node)),
    node.client_address || "–",
    node.node === status.node ? "here" : node.clock_offset_ms === null ? "?" : `${node.clock_offset_ms} ms off`,
  ]));
}

/** Each shard as its leader sees it, if that is here: only the leader knows how far the others are. */
function shardsOf(seen) {
  const best = new Map();
  for (const shard of seen.flatMap((status) => status.shards).filter((shard) => !ofBucket(shard))) {
    if (!best.has(shard.shard) || shard.role === "leader") best.set(shard.shard, shard);
  }
  return table(["shard", "what", "leader", "term", "entries", "replicas"], [...best.values()].map((shard) => [
    `s${shard.shard}`,
    { meta: "the cluster itself", kv: "keys, locks, ids", tree: "the coordination tree" }[shard.kind] ?? shard.kind,
    shard.leader === null ? h("span", { class: "bad" }, "✖ none") : `n${shard.leader}`,
    shard.term,
    shard.commit,
    shard.replicas.map((replica) => {
      const behind = Math.max(0, shard.commit - replica.matched);
      return `n${replica.node}${replica.part === "voter" ? "" : ` (${replica.part})`}${behind > 100 ? `, ${behind} behind` : ""}`;
    }).join("; ") || `known to n${shard.leader ?? "?"}`,
  ]));
}

function lasting(ms) {
  const minutes = Math.floor(ms / 60_000);
  return minutes < 1 ? `${Math.floor(ms / 1000)} s` : minutes < 120 ? `${minutes} min`
    : minutes < 2880 ? `${Math.floor(minutes / 60)} h` : `${Math.floor(minutes / 1440)} days`;
}
