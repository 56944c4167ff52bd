// Reads the partitions of a topic side by side, a page at a time and in both directions.
//
// A page covers the offsets from `low` up to `high` of each partition, and the next page begins at one of
// these edges. The browser does the filtering, and stops after a bounded number of records until it is
// asked for more.

import { call } from "./api.js";
import { timeOf, topicPath } from "./topics-api.js";

/** So many records are shown at a time. */
const PAGE = 50;
/** One page takes at most so many records or offsets to find, and one request has at most this many. */
const SCANNED_MAX = 10_000;
const REQUEST_MAX = 500;
/** So much of a key, a value or the headers is kept, until the rest is asked for. */
const KEPT_CHARACTERS = 2000;

export class Reader {
  /** The records of the page, in the order in which they are shown. */
  shown = [];
  scanned = 0;
  /** A text with which `begin` finds this page again: the direction in which it was read, and from which offsets. */
  bookmark = null;

  constructor(topic, search) {
    this.path = topicPath(topic);
    this.search = search;
    this.filter = search.filter.toLowerCase();
    this.isNewestFirst = search.start === "newest";
    this.cursors = search.logs.map(({ partition, start, stable }) => ({ partition, start, stable, low: stable, high: stable }));
  }

  /** Reads the page of a bookmark, or the first one. Like `turn` and `follow`, it resolves to whether the page has changed. */
  async begin(bookmark) {
    const [, way, edges] = /^(older|newer)((?:-\d+)+)$/.exec(bookmark) ?? [];
    if (way) {
      const offsets = edges.slice(1).split("-").map(Number);
      this.cursors.forEach((it, at) => moveTo(it, offsets[at] ?? 0));
      return this.turn(way === "newer" ? 1 : -1);
    }
    if (this.isNewestFirst) return this.turn(-1);
    const { start, position } = this.search;
    const first = async (cursor) => {
      if (start !== "time") return start === "offset" ? Number(position) || 0 : 0;
      const { records, next } = await this.#fetch(cursor, `time_ms=${timeOf(position)}`, 1);
      return records[0]?.offset ?? next;
    };
    await Promise.all(this.cursors.map(async (it) => moveTo(it, await first(it))));
    return this.turn(1);
  }

  /** Whether there are newer offsets than the page has (1), or older ones (-1). */
  hasMore(direction) {
    return this.cursors.some((it) => (direction > 0 ? it.high < it.stable : it.low > it.start));
  }

  /** Goes to the page of newer records (1), or to that of older ones (-1). */
  async turn(direction) {
    const bookmark = [direction > 0 ? "newer" : "older", ...this.cursors.map((it) => (direction > 0 ? it.high : it.low))].join("-");
    const runs = await Promise.all(this.cursors.map((it) => (direction > 0 ? this.#after(it) : this.#before(it, it.low, it.start))));
    const page = merged(runs, direction);
    this.shown = this.isNewestFirst === (direction > 0) ? page.reverse() : page;
    this.cursors.forEach((it, at) => {
      [it.low, it.high] = direction > 0 ? [it.high, edge(runs[at], 1)] : [edge(runs[at], -1), it.low];
    });
    // The page of the newest records moves on with the topic.
    this.bookmark = this.isNewestFirst && !this.hasMore(1) ? null : bookmark;
    return true;
  }

  /** Puts what has arrived at the top of the page, also from partitions that are new. */
  async follow() {
    const { logs } = await call(this.path);
    const added = this.search.partition === "" ? logs.slice(this.cursors.length) : [];
    this.cursors.push(...added.map(({ partition, start }) => ({ partition, low: start, high: start })));
    for (const it of this.cursors) Object.assign(it, { start: logs[it.partition].start, stable: logs[it.partition].stable });
    if (!this.hasMore(1)) return false;
    const runs = await Promise.all(this.cursors.map(async (it) => {
      const run = await this.#before(it, it.stable, Math.max(it.start, it.high));
      // If more has arrived than one page takes, the older part is skipped.
      if (run.reached > it.high) return run;
      return { found: [...run.found, ...this.shown.filter((record) => record.partition === it.partition)], reached: it.low };
    }));
    this.shown = merged(runs, -1);
    this.cursors.forEach((it, at) => ([it.low, it.high] = [edge(runs[at], -1), it.stable]));
    return true;
  }

  /** Fetches the whole of one of a record's `texts`. */
  async complete(record, at) {
    const { records: [whole] } = await this.#fetch(record, `offset=${record.offset}`, 1);
    if (whole?.offset !== record.offset) throw new Error("This record has been deleted since it was shown.");
    record.texts[at] = textsOf(whole)[at];
  }

  /** A run: the matching records that were `found` after the page, and the offset that the search has `reached`. */
  async #after(cursor) {
    const [run, scannedMax] = [{ found: [], reached: Math.max(cursor.start, cursor.high) }, this.scanned + SCANNED_MAX];
    while (run.found.length < PAGE && run.reached < cursor.stable && this.scanned < scannedMax) {
      const { found, reached } = await this.#read(cursor, run.reached, cursor.stable, this.filter ? REQUEST_MAX : PAGE);
      run.found.push(...found);
      run.reached = reached;
    }
    return run;
  }

  /** A run backwards, from the offset `end` down to `floor`. The API reads only forwards, so this goes in steps. */
  async #before(cursor, end, floor) {
    const run = { found: [], reached: end };
    while (run.found.length < PAGE && run.reached > floor && end - run.reached < SCANNED_MAX / this.cursors.length) {
      // Markers of transactions take offsets too, and compaction leaves gaps.
      const from = Math.max(floor, run.reached - (this.filter || run.reached < end ? REQUEST_MAX : PAGE));
      const step = [];
      for (let offset = from; offset < run.reached;) {
        const { found, reached } = await this.#read(cursor, offset, run.reached, run.reached - offset);
        step.push(...found);
        offset = reached;
      }
      run.found.push(...step.reverse());
      run.reached = from;
    }
    return run;
  }

  /** One request for the offsets from `from` up to `to`. */
  async #read(cursor, from, to, limit) {
    const { records, next } = await this.#fetch(cursor, `offset=${from}`, limit);
    const inside = records.filter((record) => record.offset < to);
    this.scanned += inside.length;
    const matches = (record) => textsOf(record).some((text) => text.toLowerCase().includes(this.filter));
    // A read that makes no progress has reached the end, whatever the bounds said.
    return { found: inside.filter(matches).map(abridged), reached: next > from ? Math.min(next, to) : to };
  }

  #fetch({ partition }, from, limit) {
    return call(`${this.path}/partitions/${partition}/records?${from}&limit=${limit}`, undefined, "GET", { reviver: withAllDigits });
  }
}

/** Makes a cursor's page empty, and puts it at the nearest offset that its partition has. */
function moveTo(cursor, offset) {
  cursor.low = cursor.high = Math.min(cursor.stable, Math.max(cursor.start, offset));
}

/** Takes a page out of the runs, merged by time. Each partition keeps the order of its offsets. */
function merged(runs, direction) {
  const isBefore = (one, other) => direction * (one.found[0].timestamp_ms - other.found[0].timestamp_ms) < 0;
  const page = [];
  while (page.length < PAGE && runs.some((run) => run.found.length > 0)) {
    page.push(runs.filter((run) => run.found.length > 0).reduce((best, it) => (isBefore(it, best) ? it : best)).found.shift());
  }
  return page;
}

/** Where the page ends in a partition, given what is left of its run. */
const edge = ({ found, reached }, direction) => (found.length === 0 ? reached : found[0].offset + Number(direction < 0));

/** Keeps a large integer as it was sent, since JavaScript would round it. An older browser cannot, and marks it. */
function withAllDigits(_, value, context) {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  return context ? JSON.rawJSON(context.source) : `about ${value}`;
}

function abridged(record) {
  const [{ partition, offset, timestamp_ms }, texts] = [record, textsOf(record)];
  return { partition, offset, timestamp_ms, texts: texts.map((it) => it.slice(0, KEPT_CHARACTERS)), lengths: texts.map((it) => it.length) };
}

/** A record's key, value and headers as people read them: by their schema, as text, or in base64. */
function textsOf(record) {
  const text = (data, decoded) => (decoded ? `${JSON.stringify(decoded.json)} (schema ${decoded.schema})`
    : data?.base64 ? `${data.base64} (base64)` : data ?? "(null)");
  const headers = record.headers.map(([name, value]) => `${text(name)}=${text(value)}`);
  return [text(record.key, record.decoded_key), text(record.value, record.decoded_value), headers.join("\n")];
}
