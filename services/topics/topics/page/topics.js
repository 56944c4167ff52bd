// The Topics tab: the list of topics, and one topic with its rate, partitions and configuration.

import { button, form, quoted } from "./action.js";
import { call } from "./api.js";
import { h, label, table } from "./dom.js";
import { perSecond, short, size } from "./format.js";
import { chartOverTime, leave, link, title, topicPath } from "./topics-api.js";
import { group, groupList } from "./topics-groups.js";
import { producer, records } from "./topics-records.js";
import { lookAgain, view } from "./view.js";
import { address, facts, heading, listing, note, paged, tabs } from "./widgets.js";

const PARTS = { "": "Records", produce: "Produce", partitions: "Partitions", groups: "Consumer groups", configuration: "Configuration" };
/** The sizes of a page of topics are measured once the filter has rested for so long. */
const MEASURE_AFTER_MS = 250;

export default function topics(query) {
  return view((again) => {
    if (query.has("topic")) return topic(query, again);
    return query.has("group") ? group(query, again) : overview(again);
  });
}

topics.search = {
  "Topics": async () => (await call("/v1/topics")).topics.map(({ name }) => [name, address("topics", { topic: name })]),
  "Consumer groups": async () => (await call("/v1/consumer-groups")).groups.map(({ name }) => [name, address("topics", { group: name })]),
};

async function overview(again) {
  const { topics } = await call("/v1/topics");
  const name = h("input", { required: true });
  const partitions = h("input", { type: "number", min: 1, value: 1, required: true });
  const create = () => ({
    cli: `underpin topic create --partitions ${quoted(partitions.value)} -- ${quoted(name.value)}`,
    run: () => call("/v1/topics", { name: name.value, partitions: Number(partitions.value) }),
  });
  return [
    heading("Topics", lookAgain(again)),
    topicList(topics),
    form("Create", [label("Name", name), label("Partitions", partitions)], create, { then: again }),
    h("h2", {}, "Consumer groups"),
    groupList(),
  ];
}

/** Only the topics on the current page are measured, and their rows do not wait for that. */
function topicList(topics) {
  const cells = new Map();
  const row = (one) => {
    cells.set(one.name, [0, 1, 2].map(() => h("span", {}, "…")));
    return [link({ topic: one.name }, one.name), String(one.partitions), ...cells.get(one.name), one.type, { data: configuration(one) }];
  };
  const measure = async (names) => {
    const { topics } = await call(`/v1/topic-sizes?${new URLSearchParams({ names })}`).catch(() => ({ topics: [] }));
    for (const name of names) {
      const { records, bytes, records_per_s } = topics.find((it) => it.name === name) ?? {};
      [short(records), size(bytes), perSecond(records_per_s)].forEach((text, at) => (cells.get(name)[at].textContent = text));
    }
  };
  let timer;
  const shown = (page) => {
    clearTimeout(timer);
    if (page.length > 0) timer = setTimeout(measure, timer ? MEASURE_AFTER_MS : 0, page.map((one) => one.name));
  };
  return listing(["topic", "partitions", "records, at most", "size", "last minute", "type", "configuration"], topics,
    { noun: "topic", text: (one) => one.name, row, shown });
}

async function topic(query, again) {
  const [name, part] = [query.get("topic"), query.get("part") ?? ""];
  const found = await call(topicPath(name));
  const total = (of) => found.logs.reduce((sum, log) => sum + of(log), 0);
  const remove = () => ({
    cli: `underpin topic delete -- ${quoted(name)}`,
    run: () => call(topicPath(name), undefined, "DELETE"),
  });
  const [ranges, chart] = chartOverTime(query, `${topicPath(name)}/rates`, "Records, by their timestamps", perSecond, { records_per_s: "" }, 1);
  return [
    heading(title(name), ranges, lookAgain(again), button("Delete", remove, { confirm: `Delete ${name} with all its records?`, then: leave })),
    facts([
      ["Records, at most", total((log) => log.end - log.start).toLocaleString("en")],
      ["Size", size(total((log) => log.bytes))],
      ["Partitions", found.partitions],
      ["Quota", found.quota ? `${size(found.quota.used_bytes)} of ${size(found.quota.bytes)}` : "none"],
    ]),
    chart,
    tabs("Topic", PARTS, part, (part) => address("topics", { topic: name, part, range: query.get("range") })),
    part === "produce" ? producer(found)
      : part === "partitions" ? partitionList(name)
        : part === "groups" ? groupList(name)
          : part === "configuration" ? settings(found, again) : records(found),
  ];
}

const partitionList = (name) => view(async (_, node) => {
  const { logs } = await call(topicPath(name));
  node.itemCount = logs.length;
  return paged(["partition", "start", "stable", "end", "size", "leader", "nodes"], logs.map((one) => [
    link({ topic: name, partition: one.partition }, one.partition),
    one.start, one.stable, one.end, size(one.bytes), one.leader && `n${one.leader}`, one.nodes.map((node) => `n${node}`).join(" "),
  ]));
}, { isLive: true });

function settings({ name, config, partitions }, then) {
  const [key, value] = [h("input", { required: true, placeholder: "retention.ms" }), h("input", { placeholder: "the default" })];
  const count = h("input", { type: "number", min: partitions + 1, value: partitions + 1, required: true });
  const change = (flags, body) => ({ cli: `underpin topic set ${flags} -- ${quoted(name)}`, run: () => call(topicPath(name), body, "PATCH") });
  const configure = () => change(`--config ${quoted(`${key.value}=${value.value}`)}`, { config: { [key.value]: value.value || null } });
  const grow = () => change(`--partitions ${quoted(count.value)}`, { partitions: Number(count.value) });
  const rows = Object.entries(config).map((pair) => pair.map((data) => ({ data })));
  return [
    rows.length > 0 ? table(["setting", "value"], rows) : note("All settings have their defaults."),
    form("Set", [label("Setting", key), label("Value", value)], configure,
      { confirm: "Change this setting? A shorter retention or compaction deletes records.", then }),
    form("Add partitions", [label("Partitions in total", count)], grow,
      { confirm: "Add partitions? They cannot be removed, and keys will map to other partitions.", then }),
  ];
}

function configuration({ config }) {
  return Object.entries(config).map(([key, value]) => `${key}=${value}`).join(" ");
}
