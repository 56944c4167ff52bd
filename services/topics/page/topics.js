// The Topics tab: topics and consumer groups, a topic's partitions and records, and a group's lag.

import { button, form, quoted } from "./action.js";
import { ask } from "./api.js";
import { h, label, line, paged, table } from "./dom.js";
import { lookAgain, view } from "./view.js";

const PAGE = 50;
const LOG_COLUMNS = ["partition", "start", "stable", "end", "bytes", "leader", "nodes"];
const SHOWN_CHARACTERS = 2000;

const address = (query) => `#/topics?${new URLSearchParams(query)}`;
const link = (query, text) => h("a", { href: address(query), class: "data" }, line(String(text)));
const topicPath = (name) => `/v1/topics/${encodeURIComponent(name)}`;
const groupPath = (name) => `/v1/consumer-groups/${encodeURIComponent(name)}`;
const back = () => h("p", {}, h("a", { href: "#/topics" }, "All topics and groups"));
const leave = () => { location.hash = "#/topics"; };

export default function topics(query) {
  return view((again) => {
    if (query.has("topic")) return topic(query, again);
    return query.has("group") ? group(query.get("group"), again) : overview(again);
  });
}

/** Calls the API, and turns its JSON errors into their messages. */
async function call(target, body, method) {
  try {
    return await ask(target, body, method);
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function overview(again) {
  const lists = await Promise.all([call("/v1/topics"), call("/v1/consumer-groups")]);
  const [{ topics }, { groups }] = lists;
  const name = h("input", { required: true });
  const partitions = h("input", { type: "number", min: 1, value: 1, required: true });
  const create = () => ({
    cli: `underpin topic create --partitions ${quoted(partitions.value)} -- ${quoted(name.value)}`,
    run: () => call("/v1/topics", { name: name.value, partitions: Number(partitions.value) }),
  });
  return [
    h("h1", {}, "Topics"),
    h("div", { class: "row" }, lookAgain(again)),
    topics.length > 0
      ? paged(["topic", "partitions", "type", "configuration"], topics.map((one) => [
        link({ topic: one.name }, one.name), one.partitions, one.type, { data: configuration(one) },
      ]))
      : h("p", { class: "faint" }, "There are no topics yet."),
    form("Create", [label("Name", name), label("Partitions", partitions)], create, { then: again }),
    h("h2", {}, "Consumer groups"),
    groups.length > 0
      ? paged(["group", "state", "members", "lag", "topics"], groups.map((one) => [
        link({ group: one.name }, one.name),
        one.state, one.members, one.lag, { data: one.topics.join(" ") },
      ]))
      : h("p", { class: "faint" }, "There are no consumer groups yet."),
  ];
}

async function topic(query, again) {
  const name = query.get("topic");
  const found = await call(topicPath(name));
  const log = found.logs[query.get("partition")]
    ?? found.logs.find((one) => one.stable > one.start)
    ?? found.logs[0];
  const offset = Number(query.get("offset") ?? Math.max(log.start, log.stable - PAGE));
  const records = `${topicPath(name)}/partitions/${log.partition}/records`;
  const page = await call(`${records}?offset=${offset}&limit=${PAGE}`);
  const at = (from, text) =>
    h("a", { href: address({ topic: name, partition: log.partition, offset: from }) }, text);
  const remove = () => ({
    cli: `underpin topic delete -- ${quoted(name)}`,
    run: () => call(topicPath(name), undefined, "DELETE"),
  });
  return [
    back(),
    h("h1", {}, name),
    h("p", { class: "data" }, configuration(found)),
    h("div", { class: "row" }, lookAgain(again),
      button("Delete", remove, { confirm: "Delete this topic and its records?", then: leave })),
    paged(LOG_COLUMNS, found.logs.map((one) => [
      link({ topic: name, partition: one.partition }, one.partition),
      one.start, one.stable, one.end, one.bytes, one.leader ?? "", one.nodes.join(" "),
    ])),
    h("h2", {}, `Records of partition ${log.partition}`),
    page.records.length > 0
      ? table(["offset", "time", "key", "value", "headers"], page.records.map(recordRow))
      : h("p", { class: "faint" }, "There are no committed records here."),
    h("div", { class: "row" },
      offset > page.start && at(Math.max(page.start, offset - PAGE), "Older"),
      page.next < page.stable && at(page.next, "Newer")),
  ];
}

async function group(name, again) {
  const found = await call(groupPath(name));
  const remove = () => ({
    cli: `underpin group delete -- ${quoted(name)}`,
    run: () => call(groupPath(name), undefined, "DELETE"),
  });
  return [
    back(),
    h("h1", {}, line(name)),
    h("p", {}, `${found.state}, members ${found.members}, lag ${found.lag}`),
    h("div", { class: "row" }, lookAgain(again), found.members === 0
      && button("Delete", remove, { confirm: "Delete this group with its offsets?", then: leave })),
    paged(["topic", "partition", "offset", "end", "lag"], found.offsets.map((one) => [
      link({ topic: one.topic, partition: one.partition }, one.topic),
      one.partition, one.offset ?? "none", one.end, one.lag,
    ])),
  ];
}

function configuration({ config }) {
  return Object.entries(config).map(([key, value]) => `${key}=${value}`).join(" ");
}

function recordRow(record) {
  const time = new Date(record.timestamp_ms).toJSON()?.replace("T", " ").replace("Z", " UTC");
  const headers = record.headers.map(([name, value]) => `${text(name)}=${text(value)}`);
  return [
    record.offset,
    time ?? record.timestamp_ms,
    { data: text(record.key, record.decoded_key) },
    { data: text(record.value, record.decoded_value) },
    { data: headers.join("\n") },
  ];
}

/** A key, value or header as people read it: by its schema, as text, or in base64. */
function text(data, decoded) {
  const whole = decoded
    ? `${JSON.stringify(decoded.json)} (schema ${decoded.schema})`
    : data?.base64 ? `${data.base64} (base64)` : data ?? "(null)";
  return whole.length > SHOWN_CHARACTERS ? `${whole.slice(0, SHOWN_CHARACTERS)}…` : whole;
}
