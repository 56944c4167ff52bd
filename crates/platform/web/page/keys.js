// Databases and buckets: finding keys, a page at a time, and one of them whole.

import { checked, form, redis as plan } from "./action.js";
import * as api from "./api.js";
import { chooser } from "./buckets.js";
import { field, h, label, line } from "./dom.js";
import { size } from "./format.js";
import { firstPattern } from "./permissions.js";
import { keep, kept } from "./place.js";
import { kindsOf, value } from "./value.js";

/** Keys that are shown before somebody asks for more. */
const PAGE = 100;
/** Keys that one SCAN looks at, at most. */
const STEP = 10_000;

const link = (at, changed) => {
  const words = new URLSearchParams(at);
  for (const [name, value] of Object.entries(changed)) value === null ? words.delete(name) : words.set(name, value);
  return `#/keys?${words}`;
};

export default function keys(at) {
  const db = at.get("db") ?? /^[\w-]+$/.exec(firstPattern("B") ?? "")?.[0] ?? "0";
  const chosen = at.get("key") === null ? null : JSON.parse(at.get("key"));
  const here = (changed) => link(at, changed);
  const right = h("section", { "aria-label": "Key" });
  if (at.has("new")) right.append(maker(db, here));
  else if (chosen !== null) right.append(value(db, chosen, here));
  else right.append(h("p", { class: "faint" }, "Select a key, or create one."));
  return h("div", {},
    h("h1", {}, "Keys"),
    h("div", { class: "split" }, h("section", { "aria-label": "Keys" }, finder(at, db, chosen, here)), right));
}

/** What was found last: choosing a key does not look for them again. */
let last = { name: null };
/** Which field of the search had the focus when the page was made again. */
let focused = -1;

function finder(at, db, chosen, here) {
  const [match, kind] = [at.get("match") ?? firstPattern("R") ?? "", at.get("type") ?? ""];
  const name = JSON.stringify([db, match, kind]);
  if (last.name !== name) last = { name, found: [], waiting: [], cursor: null, looked: 0, over: false };
  const search = last;
  // After a reload or a change, the list is read again as far as it was.
  const place = kept("keys")?.name === name ? kept("keys") : { count: 0, scroll: 0 };

  const databases = chooser(db);
  const kinds = h("select", {}, ["", ...Object.keys(kindsOf(db))].map((value) => h("option", { value, selected: value === kind }, value || "any")));
  for (const choice of [databases, kinds]) choice.addEventListener("change", () => go());
  const pattern = h("input", { type: "search", placeholder: "user:* or a whole name", value: match });
  const go = () => {
    focused = [...head.elements].indexOf(document.activeElement);
    const next = here({ db: databases.value, match: pattern.value, type: kinds.value, key: null, new: null });
    if (next === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
    else location.hash = next;
  };
  const head = h("form", { onsubmit: (event) => { event.preventDefault(); last = { name: null }; go(); } },
    label("Bucket", databases), label("Type", kinds), label("Pattern  ( / )", pattern, "wide"),
    h("button", { class: "main" }, "Find"));

  const list = h("ul", { class: "list" });
  const said = h("span", { class: "faint", role: "status" });
  const more = h("button", { type: "button" }, "More");
  let shownCount = 0;
  const draw = () => {
    for (const { key, type, bytes } of search.found.slice(shownCount)) {
      const own = chosen !== null && JSON.stringify(key) === JSON.stringify(chosen);
      list.append(h("li", {}, h("a", {
        href: here({ key: JSON.stringify(key), new: null }), "aria-current": own ? "true" : null,
      }, h("span", { class: "mono" }, line(key)), h("small", {}, type, bytes > 0 && `, ${size(bytes)}`))));
    }
    shownCount = search.found.length;
    list.hidden = shownCount === 0;
    more.hidden = search.over;
    const looked = (match || kind) && !search.over ? `, about ${search.looked.toLocaleString("en")} scanned` : "";
    const count = shownCount === 1 ? "1 key" : `${shownCount.toLocaleString("en")} keys`;
    said.textContent = `${count}${looked}${search.over ? " in total" : ""}`;
  };
  const find = async (goal) => {
    if (search.busy) return;
    search.busy = true;
    more.textContent = "Stop";
    try {
      await walk(search, goal, db, match, kind, draw, () => list.isConnected && !search.stopped);
    } catch (error) {
      said.textContent = error.message;
    }
    search.busy = search.stopped = false;
    more.textContent = "More";
  };
  more.addEventListener("click", () => (search.busy ? (search.stopped = true) : find(search.found.length + PAGE)));
  list.addEventListener("keydown", (event) => {
    const step = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" }[event.key];
    const next = step && event.target.closest("li")?.[step]?.firstElementChild;
    if (next) {
      event.preventDefault();
      next.focus();
    }
  });
  list.addEventListener("scroll", () => keep("keys", { name, count: shownCount, scroll: list.scrollTop }));
  list.addEventListener("click", () => (search.chosen = true));
  draw();
  // The page was made again since: the list is where it was.
  queueMicrotask(() => {
    head.elements[focused]?.focus();
    focused = -1;
    list.scrollTop = place.scroll;
    const chosen = search.chosen && list.querySelector("[aria-current]");
    chosen && chosen.focus();
    // On a phone the value stands below the list.
    if (chosen && matchMedia("(max-width: 46rem)").matches) document.querySelector(".split > :last-child")?.scrollIntoView();
    search.chosen = false;
  });
  if (search.found.length === 0 && !search.over) {
    queueMicrotask(() => find(Math.max(PAGE, place.count)).then(() => (list.scrollTop ||= place.scroll)));
  }
  return [head, list, h("div", { class: "row" }, more, said, h("a", { href: here({ new: "", key: null }) }, "New key"))];
}

/** Goes on with a search until `goal` keys are found, all was seen, or nobody wants it. */
async function walk(search, goal, db, match, kind, draw, wanted) {
  const whole = match !== "" && !/[*?[\]\\]/.test(match);
  if (whole) {
    const type = await api.redis(["TYPE", match], db);
    if (type !== "none" && (!kind || type === kind)) search.found.push({ key: match, type });
    search.over = true;
    search.looked = 1;
    return draw();
  }
  while (!search.over && search.found.length < goal && wanted()) {
    if (search.waiting.length === 0) await scan(search, db, match, kind);
    const some = search.waiting.slice(0, goal - search.found.length);
    const facts = await api.each(some.flatMap((key) => [["TYPE", key], ["MEMORY", "USAGE", key]]), db);
    search.found.push(...some.map((key, it) => ({ key, type: facts[2 * it].error ? "" : facts[2 * it], bytes: facts[2 * it + 1] })));
    search.waiting.splice(0, some.length);
    search.over = search.cursor === "0" && search.waiting.length === 0;
    draw();
  }
}

/** One step of SCAN. The rarer what is looked for, the longer the steps. */
async function scan(search, db, match, kind) {
  const count = Math.min(STEP, PAGE * Math.ceil((search.looked + 1) / (search.found.length + 1)));
  const words = ["SCAN", search.cursor ?? "0", "COUNT", count];
  if (match) words.push("MATCH", match);
  if (kind) words.push("TYPE", kind);
  const [next, names] = await api.redis(words, db);
  Object.assign(search, { cursor: String(next), waiting: names, looked: search.looked + count });
}

/** Makes a key of any type. */
function maker(db, here) {
  const name = field("", { required: true });
  const kind = h("select", {}, Object.keys(kindsOf(db)).map((it) => h("option", {}, it)));
  const parts = h("div", { class: "row" });
  let fields = [];
  const choose = () => {
    fields = kindsOf(db)[kind.value].adds.map((it) => field("", { required: it !== "value" }));
    parts.replaceChildren(...kindsOf(db)[kind.value].adds.map((it, at) => label(it, fields[at].nodes, "wide")));
  };
  kind.addEventListener("change", choose);
  choose();
  const make = () => checked(plan(kindsOf(db)[kind.value].make(name.word, fields.map((it) => it.word)), db),
    async () => (await api.redis(["TYPE", name.word], db)) === "none", "there is a key of that name");
  return h("div", {}, h("h2", {}, "New key"),
    form("Create", [label("Name", name.nodes, "wide"), label("Type", kind), parts], make, {
      then: (answer) => {
        if (answer === null) throw new Error("there is a key of that name");
        last = { name: null };
        location.hash = here({ key: JSON.stringify(name.word), new: null });
      },
    }));
}

/** What was found is no longer so. */
export const forget = () => (last = { name: null });
