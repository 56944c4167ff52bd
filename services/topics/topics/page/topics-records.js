// Browsing a topic's records from an offset or a time, filtering and following them, and producing one.

import { form, quoted } from "./action.js";
import { call } from "./api.js";
import { h, label, shown, table } from "./dom.js";
import { counted } from "./format.js";
import { link, positionField, topicPath } from "./topics-api.js";
import { Reader } from "./topics-reader.js";
import { trouble } from "./view.js";
import { choice, current, every, go, here, note, remember } from "./widgets.js";

const STARTS = { newest: "The newest records", earliest: "The earliest record", offset: "An offset", time: "A time" };
/** A topic with more partitions is read one partition at a time. */
const PARTITIONS_MAX = 64;
const FOLLOW_EVERY_MS = 1000;

/** What the address asks for. */
function searchOf(topic, query) {
  const asked = topic.logs[query.get("partition")];
  const fallback = topic.logs.length > PARTITIONS_MAX && (topic.logs.find((log) => log.stable > log.start) ?? topic.logs[0]);
  const only = asked ?? fallback;
  const start = query.has("time") ? "time" : query.has("offset") ? "offset" : query.get("from") === "earliest" ? "earliest" : "newest";
  return { logs: only ? [only] : topic.logs, partition: only ? only.partition : "", start, position: query.get(start), filter: query.get("filter") ?? "" };
}

export function records(topic) {
  // Turning a page changes the address, so Refresh must read it again.
  const [, query] = current();
  const search = searchOf(topic, query);
  const reader = new Reader(topic.name, search);
  const [body, said] = [h("div"), h("span", { class: "faint", role: "status" }, "Loading…")];
  const follow = h("input", { type: "checkbox", checked: query.has("follow"), onchange: () => remember({ follow: follow.checked ? 1 : null, page: null }) });
  const turner = (name, direction) => {
    const onclick = () => {
      if (follow.checked) follow.click();
      show(async () => {
        await reader.turn(direction);
        if (body.isConnected) remember({ page: reader.bookmark });
        return true;
      });
    };
    return Object.assign(h("button", { type: "button", hidden: true, onclick }, name), { direction });
  };
  const turners = reader.isNewestFirst ? [turner("Newer records", 1), turner("Older records", -1)] : [turner("Previous page", -1), turner("Next page", 1)];
  let [isBusy, hasFailed] = [false, false];
  const show = async (read) => {
    if (isBusy) return;
    isBusy = true;
    try {
      if ((await read()) || hasFailed) body.replaceChildren(recordTable(reader));
      said.textContent = `${counted(reader.shown.length, "record")} shown${search.filter && `, ${reader.scanned.toLocaleString("en")} searched`}`;
      const canTurn = turners.map((it) => reader.hasMore(it.direction));
      turners.forEach((it, at) => Object.assign(it, { hidden: !canTurn.includes(true), disabled: !canTurn[at] }));
      hasFailed = false;
    } catch (error) {
      body.replaceChildren(trouble(error));
      said.textContent = "";
      hasFailed = true;
    }
    isBusy = false;
  };
  show(() => reader.begin(query.get("page")));
  if (reader.isNewestFirst) every(body, () => FOLLOW_EVERY_MS, () => follow.checked && show(() => reader.follow()));
  return [
    finder(topic, search),
    h("div", { class: "row" }, reader.isNewestFirst && h("label", { class: "check" }, follow, "Follow"), turners, said),
    body,
  ];
}

function finder(topic, search) {
  const isWide = topic.logs.length > PARTITIONS_MAX;
  const partition = h("input", { type: "number", min: 0, max: topic.logs.length - 1, placeholder: "all", required: isWide, value: search.partition });
  const start = choice(STARTS, search.start);
  const [positionLabel, position] = positionField(start, search.position);
  const filter = h("input", { type: "search", value: search.filter, placeholder: "Text in the key, value or headers" });
  const onsubmit = (event) => {
    event.preventDefault();
    const at = (kind) => (start.value === kind ? position.value : null);
    const from = start.value === "earliest" ? "earliest" : null;
    go(here({ partition: partition.value, from, offset: at("offset"), time: at("time"), filter: filter.value, page: null }));
  };
  return h("form", { onsubmit }, label("Partition", partition), label("Start at", start), positionLabel, label("Filter", filter, "wide"),
    h("button", { class: "main" }, "Show"));
}

function recordTable(reader) {
  const time = (ms) => new Date(ms).toJSON()?.replace("T", " ").replace("Z", "") ?? String(ms);
  const row = (it) => [it.partition, it.offset, time(it.timestamp_ms), ...it.texts.map((_, at) => cell(reader, it, at))];
  return reader.shown.length > 0 ? table(["partition", "offset", "time in UTC", "key", "value", "headers"], reader.shown.map(row))
    : note("No committed record was found here.");
}

/** A record's key, value or headers. A long one has a button that fetches the rest. */
function cell(reader, record, at) {
  if (record.texts[at].length === record.lengths[at]) return { data: record.texts[at] };
  const onclick = () => reader.complete(record, at).then(() => shown(record.texts[at]), trouble).then((all) => node.replaceChildren(all));
  const node = h("div", { class: "record mono" }, `${shown(record.texts[at])}… `,
    h("button", { type: "button", onclick }, `Show all ${counted(record.lengths[at], "character")}`));
  return node;
}

export function producer({ name, partitions }) {
  const [key, value] = [h("input", { placeholder: "none" }), h("textarea", { rows: 4, spellcheck: "false" })];
  const headers = h("textarea", { rows: 4, spellcheck: "false", placeholder: "name=value, one on each line" });
  const partition = h("input", { type: "number", min: 0, max: partitions - 1, placeholder: "auto" });
  const said = h("p", { role: "status" });
  const plan = () => {
    const lines = headers.value.split("\n").filter(Boolean);
    const pair = (text) => {
      if (!text.includes("=")) throw new Error(`The header "${text}" has no value; expected name=value.`);
      return /^([^=]*)=(.*)$/s.exec(text).slice(1);
    };
    const record = { key: key.value || null, value: value.value, headers: lines.map(pair), partition: partition.value === "" ? null : Number(partition.value) };
    const flags = [["key", key.value], ["partition", partition.value], ...lines.map((text) => ["header", text])]
      .filter(([, given]) => given !== "").map(([flag, given]) => `--${flag}=${quoted(given)} `);
    return {
      cli: `underpin topic produce ${flags.join("")}-- ${quoted(name)} ${quoted(value.value)}`,
      run: () => call(`${topicPath(name)}/records`, { records: [record] }),
    };
  };
  const then = ({ records: [{ partition, offset }] }) => said.replaceChildren(offset === null ? "The record is held until its delay is over."
    : link({ topic: name, partition, offset }, `Stored in partition ${partition} at offset ${offset}`));
  return [form("Produce", [label("Key", key), label("Partition", partition), label("Value", value, "wide"), label("Headers", headers)], plan, { then }), said];
}
