// The commands that took long at this node: Redis' SLOWLOG.

import { button, form, quoted, redis as plan } from "./action.js";
import * as api from "./api.js";
import { h, label, line, paged } from "./dom.js";
import { lookAgain, view } from "./view.js";

const THRESHOLD = "slowlog-log-slower-than";
const MOST = 1000;

export default function slow() {
  return h("div", {}, h("h1", {}, "Slow commands"),
    h("p", { class: "faint" }, "Each node keeps those of its own clients; the newest stands first."), view(entries), view(threshold));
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
      rows.length > 0 && button("Forget them", () => plan(["SLOWLOG", "RESET"]), { confirm: "Forget this node's slow commands?", then: again })),
  ];
}

async function threshold() {
  const [, us] = await api.redis(["CONFIG", "GET", THRESHOLD]);
  const ms = h("input", { type: "number", min: 0, step: "any", placeholder: "never", value: us >= 0 ? us / 1000 : "" });
  return form("Set", label("Slow from, in ms", ms), () => plan(["CONFIG", "SET", THRESHOLD, ms.value === "" ? -1 : Math.round(1000 * ms.value)]));
}
