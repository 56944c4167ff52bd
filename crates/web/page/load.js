// The charts of the overview, which cover all nodes.

import * as api from "./api.js";
import { barChart, lineChart, short, withUnit } from "./charts.js";
import { h, line } from "./dom.js";

/** Ten minutes. */
const POINTS_MAX = 300;
/** So many of the newest points are fetched again, since a node may have been late with its part. */
const POINTS_AGAIN = 3;
/** The names of buckets, and the bucket of each shard, change seldom and can be long lists. */
const NAMES_EVERY_MS = 30_000;
const BARS_MAX = 8;

let mayListShards = true;

/** The shards of buckets. Refusals are logged, so one is enough. */
async function bucketShards() {
  try {
    return mayListShards ? (await api.redis(["UNDERPIN.SHARD", "LIST"])).map(api.named) : [];
  } catch (error) {
    mayListShards = !error.message.startsWith("NOPERM");
    return [];
  }
}

const sum = (bars) => bars.reduce((total, bar) => total + bar.value, 0);
const largest = (bars) => bars.filter((bar) => bar.value > 0).sort((one, other) => other.value - one.value).slice(0, BARS_MAX);

/** An element with the charts. Its `refresh()` redraws them, and returns what is known of each node. */
export default function load() {
  const perSecond = withUnit("/s");
  const megabytes = withUnit("MB");
  const lines = [
    lineChart("Requests", perSecond, { requests_per_s: "" }),
    lineChart("Latency", withUnit("ms"), { latency_p99_ms: "p99", latency_p50_ms: "p50" }, 1),
    lineChart("Failures", perSecond, { failures_per_s: "" }),
    lineChart("Sync of the log", withUnit("ms"), { sync_ms: "" }, 1),
    lineChart("Processor, of one core", withUnit("%"), { cpu_percent: "" }),
    lineChart("Sent to clients", (bytes) => withUnit("kB/s")(bytes / 1000), { sent_bytes_per_s: "" }, 1000),
    lineChart("Clients", short, { connections: "" }),
  ];
  const disks = barChart("Disk use", megabytes, "Not measured yet.");
  const keys = barChart("Keys", short, "There are no keys.");
  const written = barChart("Hot shards: log entries", perSecond, "Nothing is being written.");
  const node = h("div", { class: "charts" }, lines, disks, keys, written);
  let [points, buckets, shards, namesDue] = [[], [], [], 0];

  // This does not hold the charts up, since it may wait for a quorum.
  async function refreshNames() {
    namesDue = Infinity;
    [buckets, shards] = await Promise.all([api.knownBuckets(), bucketShards()]);
    namesDue = Date.now() + NAMES_EVERY_MS;
  }
  const bucketName = (number) => line(buckets.find((it) => it.number === number)?.name ?? `db ${number}`);
  const shardName = ({ shard, kind }) => `s${shard} ${line(shards.find((it) => it.shard === shard)?.bucket ?? kind)}`;

  node.refresh = async () => {
    if (Date.now() >= namesDue) refreshNames();
    const kept = points.slice(0, -POINTS_AGAIN);
    const overview = await api.ask(`/v1/overview?after=${kept.at(-1)?.at_ms ?? 0}`);
    points = [...kept, ...overview.series].slice(-POINTS_MAX);
    lines.forEach((chart) => chart.draw(points));
    const used = overview.nodes.filter((it) => it.disk).map((it) => ({ label: `n${it.node}`, value: it.disk.used_bytes / 1e6 }));
    disks.draw(used.length > BARS_MAX ? largest(used) : used, megabytes(sum(used)));
    const counts = overview.keys.map((it) => ({ label: bucketName(it.bucket), value: it.keys }));
    keys.draw(largest(counts), short(sum(counts)));
    written.draw(overview.hot_shards.map((it) => ({ label: shardName(it), value: it.entries_per_s })));
    return overview.nodes;
  };
  return node;
}
