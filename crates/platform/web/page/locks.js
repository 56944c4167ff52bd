// Locks: who has them, and who waits.

import { button, redis as plan } from "./action.js";
import * as api from "./api.js";
import { h, line, table } from "./dom.js";
import { counted } from "./format.js";
import { firstPattern } from "./permissions.js";

/** Locks that are looked at in one go. */
const PAGE = 200;

export default function locks() {
  const list = h("div");
  const said = h("span", { class: "faint", role: "status" });
  const more = h("button", { type: "button", hidden: true }, "More");
  let [cursor, rows] = ["0", []];
  const load = async () => {
    try {
      const [next, names] = await api.redis(["LOCK.SCAN", cursor, "MATCH", firstPattern("L") ?? "*", "COUNT", PAGE]);
      const shown = await api.each(names.map((name) => ["LOCK.SHOW", name]));
      cursor = String(next);
      rows.push(...names.flatMap((name, at) => (Array.isArray(shown[at]) ? [row(name, api.named(shown[at]), again)] : [])));
      list.replaceChildren(rows.length ? table(["lock", "held by", "until", "fence", "waiting", ""], rows) : "");
      more.hidden = cursor === "0";
      said.textContent = rows.length ? counted(rows.length, "lock") : "No lock is held.";
    } catch (error) {
      said.textContent = error.message;
    }
  };
  const again = () => {
    [cursor, rows] = ["0", []];
    return load();
  };
  more.addEventListener("click", load);
  load();
  return h("div", {}, h("h1", {}, "Locks"), list,
    h("div", { class: "row" }, more, h("button", { type: "button", onclick: again }, "Refresh"), said));
}

function row(name, lock, again) {
  const holders = lock.holders.map(api.named);
  const each = (of) => holders.map((holder) => h("div", {}, of(holder)));
  const waiting = lock.waiting.slice(0, 5).map(line).join(", ");
  const more = lock.waiting.length - 5;
  return [
    { data: name },
    each((it) => `${line(it.owner)}${it.shared ? " (shared)" : ""}`),
    each((it) => new Date(Number(it["until-ms"])).toLocaleTimeString()),
    each((it) => String(it.fence)),
    waiting ? `${waiting}${more > 0 ? ` and ${more} more` : ""}` : "nobody",
    each((it) => button("Release", () => plan(["LOCK.RELEASE", name, it.owner, "ALL"]), {
      confirm: `Take ${line(name)} from ${line(it.owner)}? Its writes with this fence are refused once somebody else has the lock.`,
      label: `Release ${line(name)} of ${line(it.owner)}`,
      then: again,
    })),
  ];
}
