// A key's value, of any type: read a page at a time, and changed.

import { CHANGED, button, checked, form, redis as plan } from "./action.js";
import * as api from "./api.js";
import { field, h, label, line, shown, table } from "./dom.js";
import { size } from "./format.js";
import { forget } from "./keys.js";
import { view } from "./view.js";

/** Items in a page. */
const PAGE = 100;
/** A longer text is shown in part, and not edited here. */
const TEXT_BYTES = 256 * 1024;

/** Runs the command from ARGV[5] on if the read in ARGV[1] and ARGV[2] gives ARGV[4], or nothing if ARGV[3] is 0. */
const IF_STILL = 'if redis.call(ARGV[1], KEYS[1], ARGV[2]) ~= (ARGV[3] == "1" and ARGV[4]) then return false end ' +
  "return redis.call(ARGV[5], KEYS[1], unpack(ARGV, 6))";

const { pairs } = api;

/** A page by a cursor of SCAN's kind. */
const scanned = (name, rows) => async (key, from, db) => {
  const [next, items] = await api.redis([name, key, from ?? "0", "COUNT", PAGE], db);
  return { rows: rows(items), next: String(next) === "0" ? null : String(next) };
};
/** A page by numbers. */
const ranged = (words, rows) => async (key, from, db) => {
  const start = from ?? 0;
  const found = rows(await api.redis(words(key, start, start + PAGE - 1), db), start);
  return { rows: found, next: found.length === PAGE ? start + PAGE : null };
};

/**
 * What a type needs: how many there are, a page of them, the fields of a new one, the command that adds or
 * makes it, and those that change (column `edits`) and remove a row. `read` gets that column of a row again.
 */
const KINDS = {
  string: { adds: ["value"], make: (key, [text]) => ["SET", key, text, "NX"] },
  hash: {
    heads: ["field", "value"], count: "HLEN", page: scanned("HSCAN", pairs),
    adds: ["field", "value"], make: (key, [name, text]) => ["HSET", key, name, text],
    read: ([name]) => ["HGET", name],
    edits: 1, edit: (key, [name], text) => ["HSET", key, name, text], remove: (key, [name]) => ["HDEL", key, name],
  },
  list: {
    heads: ["place", "value"], count: "LLEN",
    page: ranged((key, from, to) => ["LRANGE", key, from, to], (items, start) => items.map((it, at) => [start + at, it])),
    adds: ["value"], make: (key, [text]) => ["RPUSH", key, text],
    read: ([place]) => ["LINDEX", place], hasPlaces: true,
    edits: 1, edit: (key, [place], text) => ["LSET", key, place, text],
  },
  set: {
    heads: ["member"], count: "SCARD", page: scanned("SSCAN", (items) => items.map((it) => [it])),
    adds: ["member"], make: (key, [member]) => ["SADD", key, member], remove: (key, [member]) => ["SREM", key, member],
  },
  zset: {
    heads: ["score", "member"], count: "ZCARD",
    page: ranged((key, from, to) => ["ZRANGE", key, from, to, "WITHSCORES"], (flat) => pairs(flat).map(([it, score]) => [score, it])),
    adds: ["score", "member"], make: (key, [score, member]) => ["ZADD", key, score, member],
    read: ([, member]) => ["ZSCORE", member],
    edits: 0, edit: (key, [, member], score) => ["ZADD", key, score, member], remove: (key, [, member]) => ["ZREM", key, member],
  },
  stream: {
    heads: ["id", "entry"], count: "XLEN",
    page: async (key, from, db) => {
      const found = await api.redis(["XREVRANGE", key, from ? `(${from}` : "+", "-", "COUNT", PAGE], db);
      const entry = (flat) => pairs(flat).map((pair) => pair.map(shown).join(": ")).join("\n");
      return { rows: found.map(([id, flat]) => [id, entry(flat)]), next: found.length === PAGE ? found.at(-1)[0] : null };
    },
    adds: ["field", "value"], make: (key, [name, text]) => ["XADD", key, "*", name, text],
    remove: (key, [id]) => ["XDEL", key, id],
  },
};

/** A page of a value that can only be read whole. */
const sliced = (name, rows) => async (key, from, db) => {
  const [all, start] = [rows(await api.redis([name, key], db)), from ?? 0];
  return { rows: all.slice(start, start + PAGE), next: start + PAGE < all.length ? start + PAGE : null };
};

/** The types of a bucket without a leader, which has neither conditions nor cursors in values. */
const LEADERLESS = {
  // Having seen nothing, it replaces nothing.
  string: { ...KINDS.string, make: (key, [text]) => ["UNDERPIN.PUT", key, text, ""] },
  hash: { ...KINDS.hash, page: sliced("HGETALL", pairs) },
  set: { ...KINDS.set, page: sliced("SMEMBERS", (items) => items.map((it) => [it])) },
};

/** The types that a database or bucket has. `service/copies/mod.rs` gives those without a leader these numbers. */
export const kindsOf = (db) => (db >= 1000 && db < 2000 ? LEADERLESS : KINDS);

/** A plan that writes only if a read still gives `seen`. Where no script can run, the two are separate requests. */
function ifStill(db, [name, argument], seen, [verb, key, ...rest], why = CHANGED) {
  const holds = async () => JSON.stringify(await api.redis([name, key, argument], db)) === JSON.stringify(seen);
  const separate = checked(plan([verb, key, ...rest], db), holds, why);
  if (kindsOf(db) === LEADERLESS) return separate;
  const script = plan(["EVAL", IF_STILL, 1, key, name, argument, Number(seen !== null), seen ?? "", verb, ...rest], db);
  const run = async () => {
    const answer = await script.run().catch((error) => (api.isForbidden(error) ? separate.run() : Promise.reject(error)));
    return answer ?? Promise.reject(new Error(why));
  };
  return { cli: separate.cli, run };
}

/** All about a key. */
export function value(db, key, here) {
  // The page of its items, which stays when one of them is saved.
  const place = { from: null };
  return h("div", {}, h("h2", { class: "mono" }, line(key)), view(async (load) => {
    const [type, ttl, bytes] = await api.each([["TYPE", key], ["PTTL", key], ["MEMORY", "USAGE", key]], db);
    if (type.error) throw new Error(type.error);
    if (type === "none") return h("p", {}, "This key does not exist.");
    const kinds = kindsOf(db);
    const body = type !== "string" ? items(db, key, kinds[type], place, load) : (kinds === LEADERLESS ? versions : text)(db, key, load);
    const facts = [type, bytes > 0 && `about ${size(bytes)}`, ttl < 0 && "never expires", ttl >= 0 && `expires in ${lasting(ttl)}`];
    return [h("p", { class: "faint" }, facts.filter((it) => it).join(", ")), await body, about(db, key, ttl, here, load)];
  }));
}

function lasting(ms) {
  const s = Math.ceil(ms / 1000);
  return s < 120 ? `${s} s` : s < 7200 ? `${Math.round(s / 60)} min` : s < 172_800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86_400)} days`;
}

/** A string. It is stored only over the value that was read. */
async function text(db, key, load) {
  const bytes = await api.redis(["STRLEN", key], db);
  if (bytes > TEXT_BYTES) {
    const part = await api.redis(["GETRANGE", key, 0, 4095], db);
    return h("div", {}, h("p", {}, `The first 4,096 of ${bytes.toLocaleString("en")} bytes:`), h("pre", { class: "table" }, shown(part)));
  }
  const found = await api.redis(["UNDERPIN.GET", key], db);
  if (found === null) throw new Error("it is gone");
  const [version, now] = found;
  const edited = field(now, { large: true });
  const over = (version) => plan(["UNDERPIN.CAS", key, version, "SET", edited.word, "KEEPTTL"], db);
  const run = async () => {
    // A new TTL changes the version too.
    const [newest, stored] = (await api.redis(["UNDERPIN.GET", key], db)) ?? [];
    if (JSON.stringify(stored) !== JSON.stringify(now)) throw new Error(CHANGED);
    return over(newest).run();
  };
  return form("Save", label("Value", edited.nodes, "wide"), () => ({ cli: over(version).cli, run }), { then: load });
}

/** A string without a leader: all values of which none came later. One is stored in place of just those. */
async function versions(db, key, load) {
  const [context, values] = (await api.redis(["UNDERPIN.VERSIONS", key], db)) ?? ["", []];
  const edited = field(values[0], { large: true });
  return [
    values.length > 1 && table(["written side by side; saving replaces them all"], values.map((data) => [{ data }])),
    form("Save", label("Value", edited.nodes, "wide"), () => plan(["UNDERPIN.PUT", key, edited.word, context], db), { then: load }),
  ];
}

/** Everything else: rows, in pages. */
async function items(db, key, kind, place, load) {
  const count = await api.redis([kind.count, key], db);
  const node = h("div");
  const show = async (from) => {
    const { rows, next } = await kind.page(key, from, db);
    place.from = from;
    const drawn = rows.map((row) => [...row.map((cell) => ({ data: cell })), acts(db, key, kind, row, load)]);
    node.replaceChildren(
      table([...kind.heads, ""], drawn),
      h("div", { class: "row" },
        from != null && h("button", { type: "button", onclick: () => show(null) }, "From the beginning"),
        next !== null && h("button", { type: "button", onclick: () => show(next) }, "Next page"),
        h("span", { class: "faint" }, `${rows.length} of ${count.toLocaleString("en")}`)));
  };
  await show(place.from);
  const fields = kind.adds.map(() => field(""));
  const add = () => {
    const row = fields.map((it) => it.word);
    if (!kind.read || kind.hasPlaces) return plan(kind.make(key, row), db);
    return ifStill(db, kind.read(row), null, kind.make(key, row), "that exists already; use Edit to change it");
  };
  return h("div", {}, node,
    form("Add", kind.adds.map((name, at) => label(name, fields[at].nodes, "wide")), add, { then: load }),
    kind.hasPlaces && h("div", { class: "row" }, await pop(db, key, "first", 0, "LPOP", load), await pop(db, key, "last", -1, "RPOP", load)));
}

/** A button that removes the item which is now at one end of a list. */
async function pop(db, key, end, place, verb, then) {
  const [item] = await api.redis(["LRANGE", key, place, place], db);
  return item !== undefined && button(`Remove the ${end}`, () => ifStill(db, ["LINDEX", place], item, [verb, key]),
    { confirm: `Remove the ${end} item, ${line(item).slice(0, 200)}?`, then });
}

function acts(db, key, kind, row, load) {
  const name = line(row[kind.edits === 0 ? 1 : 0]);
  const edit = () => {
    const edited = field(row[kind.edits]);
    const change = () => ifStill(db, kind.read(row), row[kind.edits], kind.edit(key, row, edited.word));
    const save = form("Save", edited.nodes, change, { then: load });
    save.dataset.name = cell.dataset.name;
    cell.replaceWith(save);
    edited.text.focus();
  };
  const cell = h("div", { class: "row", "data-name": `Edit ${name}` },
    kind.edit && h("button", { type: "button", onclick: edit, "aria-label": `Edit ${name}` }, "Edit"),
    kind.remove && button("Remove", () => plan(kind.remove(key, row), db),
      { confirm: `Remove ${name}?`, label: `Remove ${name}`, then: load }));
  return cell;
}

/** What can be done with a key of any type. */
function about(db, key, ttl, here, load) {
  const seconds = h("input", { type: "number", min: 1, required: true, value: ttl > 0 ? Math.ceil(ttl / 1000) : "" });
  const name = field(key, { required: true });
  const gone = () => {
    forget();
    location.hash = here({ key: null });
  };
  return h("details", {}, h("summary", {}, "Expire, rename or delete"),
    form("Set the TTL", label("Seconds from now", seconds), () => plan(["EXPIRE", key, seconds.value], db),
      { confirm: `Delete ${line(key)} after that time?`, then: load }),
    ttl > 0 && h("div", { class: "row" }, button("Never expire", () => plan(["PERSIST", key], db), { then: load })),
    form("Rename", label("Name", name.nodes, "wide"), () => plan(["RENAMENX", key, name.word], db), {
      then: (done) => {
        if (done === 0) throw new Error("there is a key of that name");
        forget();
        location.hash = here({ key: JSON.stringify(name.word) });
      },
    }),
    h("div", { class: "row" }, button("Delete the key", () => plan(["DEL", key], db), { confirm: `Delete ${line(key)}?`, then: gone })));
}
