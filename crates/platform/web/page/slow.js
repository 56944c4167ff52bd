// The commands that took long at this node: Redis' SLOWLOG.

import { button, form, quoted, redis as plan } from "./action.js";
import * as api from "./api.js";
import { h, label, line } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { paged } from "./widgets.js";

const THRESHOLD = "slowlog-log-slower-than";
const MOST = 1000;

export default function slow() {
  return h("div", {}, h("h1", {}, "Slow commands"),
    h("p", { class: "faint" }, "These are the slow Redis commands of this node's clients, newest first."), view(entries), view(threshold));
}

async function entries(again) {
  const rows = (await api.redis(["SLOWLOG", "GET", MOST])).map(([, at_s, took_us, words, address, name]) => [
    new Date(1000 * at_s).toLocaleString(),
    took_us / 1000,
    { data: words.map(quoted).join(" ") },
    [address, name].filter((it) => it).map(line).join(" "),
  ]);
  return [
    rows.length ? paged(["when", "ms", "command", "client"], rows) : h("p", {}, "No command was slow."),
    h("div", { class: "row" }, lookAgain(again),
      rows.length > 0 && button("Clear", () => plan(["SLOWLOG", "RESET"]), { confirm: "Clear this node's slow log?", then: again })),
  ];
}

async function threshold() {
  const [, us] = await api.redis(["CONFIG", "GET", THRESHOLD]);
  const ms = h("input", { type: "number", min: 0, step: "any", placeholder: "never", value: us >= 0 ? us / 1000 : "" });
  return form("Set", label("Threshold in ms", ms), () => plan(["CONFIG", "SET", THRESHOLD, ms.value === "" ? -1 : Math.round(1000 * ms.value)]));
}
