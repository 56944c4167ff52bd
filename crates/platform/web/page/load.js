// The cards and the charts of the overview, which cover all nodes.

import * as api from "./api.js";
import { barChart, lineChart, plot } from "./charts.js";
import { h, line } from "./dom.js";
import { milliseconds, perSecond, short, size } from "./format.js";
import { CARDS, CHARTS, pointsOf } from "./metrics.js";
import { mayUse, state as clusterState } from "./permissions.js";
import { measure } from "./usage.js";
import { address, badge, facts } from "./widgets.js";

/** So many of the newest points are fetched again, since a node may have been late with its part. */
const POINTS_AGAIN = 3;
/** The lists of buckets and shards change seldom, and can be long. */
const NAMES_EVERY_MS = 30_000;
/** A longer list is fetched less often: that of 10,000 shards every five minutes. */
const PAUSE_PER_ITEM_MS = 30;
const HEALTH_EVERY_MS = 6000;
const BARS_MAX = 8;
const HEALTH_TONES = { up: "good", degraded: "poor", down: "bad" };
/** What counts for the size on each card. */
const SIZED = { "": "redis-database,key-bucket,cache", sql: "sql-database", topics: "topic", files: "s3-bucket" };

let mayListShards = true;

/** The shards of buckets, or null if they can't be had. Refusals are logged, so one is enough. */
async function bucketShards() {
  try {
    return mayListShards ? await api.shards() : null;
  } catch (error) {
    mayListShards = !api.isForbidden(error);
    return null;
  }
}

/** A function that returns what `fetch` last came to, and starts it again after `pauseMs` of that. It never waits. */
function cached(pauseMs, fetch) {
  let [value, due] = [null, 0];
  return () => {
    if (Date.now() >= due) {
      due = Infinity;
      fetch().catch(() => null).then((found) => ([value, due] = [found, Date.now() + pauseMs(found)]));
    }
    return value;
  };
}

const afterItems = (count = 0) => Math.max(NAMES_EVERY_MS, PAUSE_PER_ITEM_MS * count);
const afterList = (list) => afterItems(list?.length);
const afterSizes = (known) => (known?.total.bytes === null ? HEALTH_EVERY_MS : afterItems(known?.total.items));
const knownBuckets = cached(afterList, api.knownBuckets);
const knownShards = cached(afterList, bucketShards);
const knownHealth = cached(() => HEALTH_EVERY_MS, async () => (await api.ask("/v1/availability")).services);
/** Each card asks for itself, so that none waits for another service. */
const knownSizes = Object.fromEntries(Object.entries(SIZED).map(([service, kind]) => [service, cached(afterSizes, () => measure({ kind, total: "" }))]));

const sum = (bars) => bars.reduce((total, bar) => total + bar.value, 0);
const largest = (bars) => bars.filter((bar) => bar.value > 0).sort((one, other) => other.value - one.value).slice(0, BARS_MAX);

/**
 * The `cards` of the main services, and the `charts` of one, over a range of `{ stepMs, spanMs }`.
 * `refresh()` redraws them, and returns what is known of each node. `showHealth(status)` waits for nothing.
 */
export default function load(service, { stepMs, spanMs }) {
  const cards = CARDS.map(card);
  const lines = CHARTS[service][1].map((chart) => lineChart(...chart));
  const bars = service === "" ? barCharts() : null;
  let points = [];
  const refresh = async () => {
    [knownBuckets, knownShards, ...(clusterState === "open" ? [knownHealth, ...Object.values(knownSizes)] : [])].forEach((start) => start());
    const kept = points.slice(0, -POINTS_AGAIN);
    const overview = await api.ask(`/v1/overview?step_ms=${stepMs}&after=${kept.at(-1)?.at_ms ?? 0}`);
    // The newest step may not be over yet.
    const fresh = overview.series.map((point) => ({ ...point, at_ms: Math.min(point.at_ms, overview.now_ms) }));
    points = [...kept, ...fresh].filter((point) => point.at_ms > overview.now_ms - spanMs);
    lines.forEach((chart) => chart.draw(pointsOf(points, service), stepMs));
    cards.forEach((it) => it.draw(points, stepMs));
    bars?.draw(overview);
    return overview.nodes;
  };
  const showHealth = (status) => cards.forEach((it) => it.showHealth(status));
  return { cards: h("div", { class: "cards" }, cards), charts: h("div", { class: "charts" }, lines, bars?.nodes), refresh, showHealth };
}

function card({ title, view, service, rate, unit, errors }) {
  const [state, now, curve, details] = [h("span"), h("strong", {}, "–"), plot([rate]), h("div")];
  const node = h("a", { class: "card", href: mayUse(view) && address(view) },
    h("div", { class: "title" }, h("span", {}, title), state), h("div", { class: "rate" }, now, ` ${unit}`), curve, details);
  node.showHealth = (status) => state.replaceChildren(healthOf(service, status));
  node.draw = (series, stepMs) => {
    const points = pointsOf(series, service);
    const newest = points.at(-1) ?? {};
    now.textContent = short(newest[rate]);
    if (points.length > 0) curve.draw(points, stepMs, Math.max(1, ...points.map((point) => point[rate] ?? 0)));
    details.replaceChildren(facts([
      ["p99", milliseconds(newest.latency_p99_ms)], ["errors", perSecond(newest[errors])], sizeOf(service),
    ], "figures"));
  };
  return node;
}

/** Services are probed once they have stored something. Keys work while their shard has a leader. */
function healthOf(service, status) {
  if (2 * status.nodes.filter((it) => it.live).length <= status.nodes.length) return badge("no majority", "bad");
  if (clusterState !== "open") return badge(clusterState, "faint");
  if (service === "") {
    const shard = status.shards.find((it) => it.kind === "kv");
    return !shard ? "" : shard.leader === null ? badge("down", "bad") : badge("up", "good");
  }
  if (!knownHealth()) return "";
  const health = knownHealth().find((it) => it.service === service)?.health ?? "unused";
  return badge(health, HEALTH_TONES[health] ?? "faint");
}

function sizeOf(service) {
  const known = clusterState === "open" ? knownSizes[service]() : null;
  const text = !known || known.failures.length > 0 ? "–" : known.total.bytes === null ? "counting" : size(known.total.bytes);
  return ["size", h("span", { title: known?.meaning }, text)];
}

function barCharts() {
  const disks = barChart("Disk use", size, "Not measured yet.");
  const keys = barChart("Keys", short, "There are no keys.");
  const written = barChart("Hot shards: log entries", perSecond, "Nothing is being written.");
  const bucketName = (number) => line(knownBuckets()?.find((it) => it.number === number)?.name ?? `db ${number}`);
  const shardName = ({ shard, kind }) => `s${shard} ${line(knownShards()?.find((it) => it.shard === shard)?.bucket ?? kind)}`;
  const draw = (overview) => {
    const used = overview.nodes.filter((it) => it.disk).map((it) => ({ label: `n${it.node}`, value: it.disk.used_bytes }));
    disks.draw(used.length > BARS_MAX ? largest(used) : used, size(sum(used)));
    const counts = overview.keys.map((it) => ({ label: bucketName(it.bucket), value: it.keys }));
    keys.draw(largest(counts), short(sum(counts)));
    written.draw(overview.hot_shards.map((it) => ({ label: shardName(it), value: it.entries_per_s })));
  };
  return { nodes: [disks, keys, written], draw };
}
