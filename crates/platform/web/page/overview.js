// The cluster at a glance: what is wrong and what to do, the services, their load, the nodes and shards.

import { h, table } from "./dom.js";
import { counted, duration, milliseconds, short, size } from "./format.js";
import load from "./load.js";
import { CHARTS } from "./metrics.js";
import { badge, heading, here, note, tabs } from "./widgets.js";

const RANGES = {
  "": { title: "10 minutes", stepMs: 2000, spanMs: 600_000 },
  hour: { title: "1 hour", stepMs: 20_000, spanMs: 3_600_000 },
  day: { title: "24 hours", stepMs: 300_000, spanMs: 86_400_000 },
};

/** Each of thousands of shards can have a problem. The worst come first. */
const PROBLEMS_MAX = 10;
/** The figures look old when their request has failed, or has taken this long. */
const PATIENCE_MS = 5000;

const titles = (table, title) => Object.fromEntries(Object.entries(table).map(([name, it]) => [name, title(it)]));

export default function overview(query) {
  const chosen = (name, table) => (Object.hasOwn(table, query.get(name)) ? query.get(name) : "");
  const [service, range] = [chosen("service", CHARTS), chosen("range", RANGES)];
  const problems = h("div", { id: "problems" });
  const [facts, coverage] = [note(), h("p", { class: "faint", id: "coverage" })];
  const [nodes, shards] = [h("div"), h("div")];
  const figures = load(service, RANGES[range]);
  let [reports, refreshing] = [[], false];
  const markOld = (isOld) => [figures.cards, figures.charts].forEach((it) => it.classList.toggle("old", isOld));
  const complain = (why) => {
    markOld(true);
    reports = [];
    coverage.textContent = `The charts are not up to date. ${why}`;
  };
  const refresh = async (own) => {
    refreshing = true;
    const impatience = setTimeout(complain, PATIENCE_MS, "The node is slow to answer.");
    try {
      reports = await figures.refresh();
      markOld(false);
      const missing = reports.filter((it) => it.leads === null).map((it) => `n${it.node}`);
      coverage.textContent = missing.length ? `The charts cover all nodes except ${missing.join(", ")}, which did not answer.` : "The charts cover all nodes.";
      nodes.replaceChildren(nodesOf(own, reports));
    } catch (error) {
      complain(error.message);
    }
    clearTimeout(impatience);
    refreshing = false;
  };
  const page = h("div", {},
    heading("Overview", tabs("Range", titles(RANGES, (it) => it.title), range, (range) => here({ range }), "switch")),
    problems, figures.cards,
    tabs("Charts", titles(CHARTS, ([title]) => title), service, (service) => here({ service })), figures.charts, coverage,
    h("h2", {}, "Nodes"), nodes, facts, h("h2", {}, "System shards"), shards,
    note("Buckets and services have ", h("a", { href: "#/shards" }, "shards of their own"), "."));
  page.onstatus = (status) => {
    const others = status.problems.length - PROBLEMS_MAX;
    problems.replaceChildren(...status.problems.slice(0, PROBLEMS_MAX).map((problem) =>
      h("div", { class: problem.bad ? "problem is-bad" : "problem" },
        h("p", {}, h("strong", {}, problem.what)), h("p", {}, problem.do))),
    others > 0 ? note(`And ${counted(others, "other problem")}.`) : "");
    const seen = status.nodes.map((node) => node.status).filter((status) => status);
    if (seen.length === 0) return;
    const own = seen[0];
    facts.textContent = `This page is served by n${own.node}, which runs version ${own.version} and has been up for ${duration(own.uptime_ms)}.`;
    nodes.replaceChildren(nodesOf(own, reports));
    figures.showHealth(own);
    if (!refreshing && !document.hidden) refresh(own);
    shards.replaceChildren(shardsOf(seen));
  };
  return page;
}

function nodesOf(status, reports) {
  const report = (node) => reports.find((it) => it.node === node.node) ?? {};
  const leads = (node) => {
    const kinds = status.shards.filter((shard) => shard.leader === node.node).map((shard) => shard.kind);
    const more = (report(node).leads ?? 0) - kinds.length;
    return [...kinds, ...(more > 0 ? [counted(more, "other shard")] : [])];
  };
  const free = ({ disk, disk_full }) => (disk_full ? badge("full", "bad") : size(disk?.free_bytes));
  const heads = ["node", "state", "zone", "leads", "requests/s", "p99", "disk used", "disk free", "Redis address", "clock"];
  return table(heads, status.nodes.map((node) => [
    `n${node.node}`,
    !node.live ? badge("down", "bad") : node.draining ? badge("draining", "poor") : badge("up", "good"),
    node.zone || "–",
    leads(node).join(", ") || "–",
    short(report(node).load?.requests_per_s),
    milliseconds(report(node).load?.latency_p99_ms),
    size(report(node).disk?.used_bytes),
    free(report(node)),
    node.client_address || "–",
    node.node === status.node ? "here" : node.clock_offset_ms === null ? "?" : `${node.clock_offset_ms} ms off`,
  ]));
}

/** Each shard as its leader sees it, if that is here: only the leader knows how far the others are. */
function shardsOf(seen) {
  const best = new Map();
  for (const shard of seen.flatMap((status) => status.shards)) {
    if (!best.has(shard.shard) || shard.role === "leader") best.set(shard.shard, shard);
  }
  return table(["shard", "what", "leader", "term", "entries", "replicas"], [...best.values()].map((shard) => [
    `s${shard.shard}`,
    { meta: "the cluster itself", kv: "keys, locks, IDs", tree: "the coordination tree" }[shard.kind] ?? shard.kind,
    shard.leader === null ? badge("none", "bad") : `n${shard.leader}`,
    shard.term,
    shard.commit,
    shard.replicas.map((replica) => {
      const behind = Math.max(0, shard.commit - replica.matched);
      return `n${replica.node}${replica.part === "voter" ? "" : ` (${replica.part})`}${behind > 100 ? `, ${behind} behind` : ""}`;
    }).join("; ") || `known to n${shard.leader ?? "?"}`,
  ]));
}
