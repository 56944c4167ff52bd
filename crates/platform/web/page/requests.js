// The requests that all nodes are working on: `underpin top`.

import { button, quoted } from "./action.js";
import * as api from "./api.js";
import { h, line } from "./dom.js";
import { duration, size } from "./format.js";
import { lookAgain, view } from "./view.js";
import { heading, listing, note } from "./widgets.js";

const HEADS = ["request", "user", "protocol", "client", "running for", "computing for", "memory", "what", ""];

export default function requests() {
  const list = view(async (again) => {
    const { requests, unreachable } = await api.ask("/v1/requests");
    const others = requests.filter((it) => it.text !== "GET /v1/requests");
    const text = (it) => `${it.id} ${it.user} ${it.listener} ${it.client} ${it.text}`;
    return [
      unreachable.length > 0 && h("p", { class: "poor" }, `No answer from ${unreachable.map((node) => `n${node}`).join(", ")}.`),
      listing(HEADS, others, { noun: "request", text, row: (it) => row(it, again) }),
    ];
  }, { isLive: true });
  return h("div", {}, heading("Running requests", lookAgain(list.again)),
    note("Those that have computed longest come first. Without the permission monitor:top:cluster, you see only your own."), list);
}

function row({ id, user, listener, client, age_ms, busy_ms, memory_bytes, text }, then) {
  const end = () => ({
    cli: `underpin top --kill ${quoted(id)}`,
    run: () => api.ask(`/v1/requests/${encodeURIComponent(id)}`, undefined, "DELETE"),
  });
  const confirm = `End the request ${id}${user ? ` of ${line(user)}` : ""}? Its client gets an error or is disconnected.`;
  return [
    id, user && line(user), listener, client, duration(age_ms), duration(busy_ms), size(memory_bytes), { data: text ?? "" },
    button("End", end, { label: `End ${id}`, confirm, subject: text, then }),
  ];
}
