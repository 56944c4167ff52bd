// The slow SQL statements and Redis commands of all nodes: `underpin slow`.

import { quoted } from "./action.js";
import * as api from "./api.js";
import { h, line } from "./dom.js";
import { duration, utc } from "./format.js";
import { mayIn, mayUse } from "./permissions.js";
import { lookAgain, view } from "./view.js";
import { heading, listing, note } from "./widgets.js";

const HEADS = ["started", "took", "node", "kind", "user", "client", "program", "request"];

export default function slowRequests() {
  const list = view(async () => {
    const asked = await Promise.allSettled([mayIn("sql", "process") && statements(), mayUse("slow") && commands()].filter(Boolean));
    const lists = asked.filter((it) => it.status === "fulfilled").map((it) => it.value);
    const failures = asked.filter((it) => it.status === "rejected").map((it) => it.reason);
    if (lists.length === 0 && failures.length > 0) throw failures[0];
    const unreachable = [...new Set(lists.flatMap((it) => it.unreachable))];
    const requests = lists.flatMap((it) => it.requests).sort((a, b) => b.started_ms - a.started_ms);
    const text = (it) => `n${it.node} ${it.kind} ${it.user} ${it.client} ${it.program} ${it.text}`;
    return [
      failures.map((it) => h("p", { class: "poor" }, `A list is missing: ${it.message}`)),
      unreachable.length > 0 && h("p", { class: "poor" }, `No answer from ${unreachable.map((node) => `n${node}`).join(", ")}.`),
      listing(HEADS, requests, { noun: "slow request", text, row }),
    ];
  });
  return h("div", {}, heading("Slow requests", lookAgain(list.again)),
    note("The newest SQL statements and Redis commands of all nodes that took longer than long_query_time or slowlog-log-slower-than."), list);
}

async function statements() {
  const { statements, unreachable } = await api.ask("/v1/sql/slow");
  return { unreachable, requests: statements.map((it) => ({ ...it, kind: "SQL" })) };
}

async function commands() {
  const { commands, unreachable } = await api.ask("/v1/slow-commands");
  const request = (it) =>
    ({ ...it, kind: "Redis", duration_ms: it.duration_us / 1000, program: it.client_name, text: it.words.map(quoted).join(" ") });
  return { unreachable, requests: commands.map(request) };
}

const row = ({ started_ms, duration_ms, node, kind, user, client, program, text }) =>
  [utc(started_ms), duration(duration_ms), `n${node}`, kind, line(user), client, program && line(program), { data: text }];
