// Reading a topic's records from an offset or a time, filtering and following them, and producing one.
//
// The browser does the filtering. It reads each partition with a cursor of its own, and stops after a
// bounded number of records until it is asked for more.

import { form, quoted } from "./action.js";
import { call } from "./api.js";
import { h, label, table } from "./dom.js";
import { counted } from "./format.js";
import { link, positionField, timeOf, topicPath } from "./topics-api.js";
import { trouble } from "./view.js";
import { choice, every, go, here, note, remember } from "./widgets.js";

const STARTS = { newest: "The newest records", earliest: "The earliest record", offset: "An offset", time: "A time" };
/** So many records are shown at a time. */
const PAGE = 50;
/** A filter reads so many records in one go, and this many in one request. */
const SCANNED_MAX = 10_000;
const REQUEST_MAX = 500;
/** A topic with more partitions is read one partition at a time. */
const PARTITIONS_MAX = 64;
const FOLLOW_EVERY_MS = 1000;
const SHOWN_CHARACTERS = 2000;

/** What the address asks for. */
function searchOf(topic, query) {
  const asked = topic.logs[query.get("partition")];
  const fallback = topic.logs.length > PARTITIONS_MAX && (topic.logs.find((log) => log.stable > log.start) ?? topic.logs[0]);
  const only = asked ?? fallback;
  const start = query.has("time") ? "time" : query.has("offset") ? "offset" : query.get("from") === "earliest" ? "earliest" : "newest";
  return { logs: only ? [only] : topic.logs, partition: only ? only.partition : "", start, position: query.get(start), filter: query.get("filter") ?? "" };
}

export function records(topic, query) {
  const search = searchOf(topic, query);
  const reader = new Reader(topic.name, search);
  const [body, said] = [h("div"), h("span", { class: "faint", role: "status" }, "Loading…")];
  const follow = h("input", { type: "checkbox", checked: query.has("follow"), onchange: () => remember({ follow: follow.checked ? 1 : null }) });
  const more = h("button", { type: "button", hidden: true, onclick: () => show(() => reader.next()) }, "Next page");
  let isBusy = false;
  const show = async (read) => {
    if (isBusy) return;
    isBusy = true;
    try {
      if (await read()) body.replaceChildren(recordTable(reader.shown));
      said.textContent = `${counted(reader.shown.length, "record")} shown${search.filter && `, ${reader.scanned.toLocaleString("en")} searched`}`;
      more.hidden = reader.isNewestFirst || !reader.hasMore();
    } catch (error) {
      body.replaceChildren(trouble(error));
      said.textContent = "";
      reader.isStale = true;
    }
    isBusy = false;
  };
  show(() => reader.next());
  if (reader.isNewestFirst) every(body, FOLLOW_EVERY_MS, () => follow.checked && show(() => reader.follow()));
  return [
    finder(topic, search),
    h("div", { class: "row" }, reader.isNewestFirst && h("label", { class: "check" }, follow, "Follow"), more, said),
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
    go(here({ partition: partition.value, from, offset: at("offset"), time: at("time"), filter: filter.value }));
  };
  return h("form", { onsubmit }, label("Partition", partition), label("Start at", start), positionLabel, label("Filter", filter, "wide"),
    h("button", { class: "main" }, "Show"));
}

/** Reads some partitions side by side, and keeps the records that are `shown`. */
class Reader {
  shown = [];
  scanned = 0;
  /** Whether the table must be drawn even if no record is new. */
  isStale = false;

  constructor(topic, { logs, start, position, filter }) {
    this.path = topicPath(topic);
    this.filter = filter.toLowerCase();
    this.isNewestFirst = start === "newest";
    this.time = start === "time" ? position : null;
    this.window = filter ? Math.ceil(SCANNED_MAX / logs.length) : PAGE;
    // The marker of a transaction takes an offset too, so the newest records can be fewer than the window.
    const first = (log) => (start === "newest" ? log.stable - this.window : start === "offset" ? Number(position) || 0 : 0);
    const clamped = (log) => Math.min(log.stable, Math.max(log.start, first(log)));
    this.cursors = logs.map((log) => ({ partition: log.partition, next: this.time ? null : clamped(log), stable: log.stable, waiting: [] }));
  }

  hasMore() {
    return this.cursors.some((cursor) => cursor.waiting.length > 0 || isOpen(cursor));
  }

  /** Reads the next page. Like `follow`, it resolves to whether the table must be drawn again. */
  async next() {
    if (this.isNewestFirst) await this.#readToTheEnd();
    else await this.#readPage();
    return true;
  }

  /** Reads what has arrived. If that is more than the window, the older part is skipped. */
  async follow() {
    const { logs } = await call(this.path);
    for (const cursor of this.cursors) {
      cursor.stable = logs[cursor.partition].stable;
      cursor.next = Math.max(cursor.next, cursor.stable - this.window);
    }
    if (!this.isStale && !this.hasMore()) return false;
    this.isStale = false;
    return this.next();
  }

  async #readToTheEnd() {
    const drain = async (cursor) => {
      while (isOpen(cursor)) await this.#fetch(cursor);
    };
    await Promise.all(this.cursors.map(drain));
    const all = [...this.cursors.flatMap((cursor) => cursor.waiting.splice(0)), ...this.shown];
    const byTime = (one, other) => (this.cursors.length > 1 ? other.timestamp_ms - one.timestamp_ms : 0);
    this.shown = all.sort((one, other) => byTime(one, other) || other.offset - one.offset).slice(0, PAGE);
  }

  /** Merges the partitions by time. Each keeps the order of its offsets. */
  async #readPage() {
    const [page, scannedMax] = [[], this.scanned + SCANNED_MAX];
    while (page.length < PAGE) {
      const empty = this.cursors.filter((cursor) => cursor.waiting.length === 0 && isOpen(cursor));
      if (empty.length > 0 && this.scanned < scannedMax) {
        await Promise.all(empty.map((cursor) => this.#fetch(cursor)));
        continue;
      }
      const ready = this.cursors.filter((cursor) => cursor.waiting.length > 0);
      if (ready.length === 0) break;
      page.push(ready.reduce((best, it) => (it.waiting[0].timestamp_ms < best.waiting[0].timestamp_ms ? it : best)).waiting.shift());
    }
    this.shown = page;
  }

  async #fetch(cursor) {
    const from = cursor.next === null ? `time_ms=${timeOf(this.time)}` : `offset=${cursor.next}`;
    const path = `${this.path}/partitions/${cursor.partition}/records?${from}&limit=${this.filter ? REQUEST_MAX : PAGE}`;
    const page = await call(path, undefined, "GET", withAllDigits);
    // A read that makes no progress has reached the end, whatever the bounds said.
    if (page.next === cursor.next) cursor.stable = cursor.next;
    cursor.next = page.next;
    this.scanned += page.records.length;
    const matches = (record) => textsOf(record).some((text) => text.toLowerCase().includes(this.filter));
    cursor.waiting.push(...page.records.filter(matches).map(abridged));
  }
}

const isOpen = (cursor) => cursor.next === null || cursor.next < cursor.stable;

/** Keeps a large integer as it was sent, since JavaScript would round it. An older browser cannot, and marks it. */
function withAllDigits(_, value, context) {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  return context ? JSON.rawJSON(context.source) : `about ${value}`;
}

function abridged(record) {
  const cut = (text) => (text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text);
  return { partition: record.partition, offset: record.offset, timestamp_ms: record.timestamp_ms, texts: textsOf(record).map(cut) };
}

/** A record's key, value and headers as people read them: by their schema, as text, or in base64. */
function textsOf(record) {
  const text = (data, decoded) => (decoded ? `${JSON.stringify(decoded.json)} (schema ${decoded.schema})`
    : data?.base64 ? `${data.base64} (base64)` : data ?? "(null)");
  const headers = record.headers.map(([name, value]) => `${text(name)}=${text(value)}`);
  return [text(record.key, record.decoded_key), text(record.value, record.decoded_value), headers.join("\n")];
}

function recordTable(shown) {
  const time = (ms) => new Date(ms).toJSON()?.replace("T", " ").replace("Z", "") ?? String(ms);
  const row = (it) => [it.partition, it.offset, time(it.timestamp_ms), ...it.texts.map((data) => ({ data }))];
  return shown.length > 0 ? table(["partition", "offset", "time in UTC", "key", "value", "headers"], shown.map(row))
    : note("No committed record was found here.");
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
