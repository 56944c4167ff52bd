// The Transactions tab: a list of global transactions, and one transaction's steps on a time line.

import { button, quoted } from "./action.js";
import { ask } from "./api.js";
import { h, line, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading, note, tabs } from "./widgets.js";

const FILTERS = { "": "All", unfinished: "Unfinished", stuck: "Stuck", failed: "Failed" };
const TONES = { succeed: "good", succeeded: "good", failed: "bad", refused: "bad", retrying: "poor" };

const address = (query) => `#/transactions?${new URLSearchParams(query)}`;
const path = (gid) => `/v1/transactions/${encodeURIComponent(gid)}`;
const time = (ms) => new Date(ms).toISOString().replace("T", " ").replace("Z", " UTC");

export default function transactions(query) {
  const gid = query.get("gid");
  return view((again) => (gid ? detail(gid, again) : list(query, again)));
}

/** Calls the API, and turns its JSON errors into their messages. */
async function call(target, body) {
  try {
    return await ask(target, body);
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function list(query, again) {
  const [status, position] = [query.get("status") ?? "", query.get("position") ?? ""];
  const page = await call(`/v1/transactions?${new URLSearchParams({ status, position })}`);
  const rows = page.transactions.map((txn) => [
    h("a", { href: address({ gid: txn.gid }), class: "data" }, line(txn.gid)),
    txn.type,
    statusOf(txn),
    time(txn.created_ms),
    { data: txn.last_error ?? txn.rollback_reason },
  ]);
  const field = h("input", { "aria-label": "Gid", placeholder: "gid", required: true });
  const find = (event) => {
    event.preventDefault();
    location.hash = address({ gid: field.value });
  };
  return [
    heading("Transactions", lookAgain(again)),
    h("div", { class: "row" },
      tabs("Status", FILTERS, status, (status) => address({ status }), "switch"),
      h("form", { onsubmit: find, class: "txn-find" }, field, h("button", {}, "Show"))),
    rows.length > 0
      ? table(["gid", "type", "status", "created", "note"], rows)
      : h("p", { class: "faint" }, "No transactions were found. Clients start them at /api/dtmsvr."),
    page.next_position !== ""
      && h("p", {}, h("a", { href: address({ status, position: page.next_position }) }, "Next page")),
  ];
}

async function detail(gid, again) {
  const txn = await call(path(gid));
  const end = txn.finished_ms ?? txn.now_ms;
  const steps = txn.steps.map((step) => [
    { data: `${step.branch_id} ${step.op}` },
    h("span", { class: TONES[step.state] }, step.state),
    step.attempts,
    bar(step, txn.created_ms, end),
    h("details", {},
      h("summary", { class: "data" }, line(step.url || "payload")),
      h("pre", {}, line(step.payload))),
    { data: step.last_error + (step.retry_ms ? `\nnext call at ${time(step.retry_ms)}` : "") },
  ]);
  const history = txn.history.map((event) =>
    [time(event.at_ms), event.what, { data: event.user ?? "" }, { data: event.reason ?? "" }]);
  return [
    h("p", {}, h("a", { href: "#/transactions" }, "All transactions")),
    h("h1", {}, `${txn.type} ${line(txn.gid)}`),
    h("p", {}, statusOf(txn), txn.rollback_reason && `: ${line(txn.rollback_reason)}`),
    h("div", { class: "row" }, lookAgain(again), txn.finished_ms === null && actions(txn, again)),
    h("h2", {}, "Steps"),
    steps.length > 0 ? table(["step", "state", "calls", `0 to ${duration(end - txn.created_ms)}`, "address", "last error"], steps)
      : note("This transaction has no steps."),
    h("h2", {}, "History"),
    table(["time", "event", "user", "reason"], history),
  ];
}

function actions(txn, again) {
  const action = (name, verb, confirm, status) => button(name, () => ({
    cli: `underpin txn ${verb} ${status ? `--as ${status} ` : ""}-- ${quoted(txn.gid)}`,
    run: () => call(`${path(txn.gid)}/${verb}`, { status }),
  }), { confirm, then: again });
  const reversible = txn.type === "saga" || (txn.type !== "workflow" && txn.status === "prepared");
  const warning = "Make no more calls for this transaction? You must repair its data yourself.";
  return [
    action("Retry now", "retry"),
    reversible && txn.status !== "aborting" && action("Abort", "abort", "Roll this transaction back?"),
    action("Close as succeeded", "close", warning, "succeed"),
    action("Close as failed", "close", warning, "failed"),
  ];
}

/** A step's place on the time line from `start` to `end`. */
function bar(step, start, end) {
  const track = h("div", { class: "txn-track" });
  if (step.started_ms === null) return track;
  const [from, to, whole] = [step.started_ms - start, (step.finished_ms ?? end) - start, Math.max(end - start, 1)];
  const title = `from ${duration(from)} to ${duration(to)}`;
  const span = h("div", { class: TONES[step.state] ?? "faint", role: "img", title, "aria-label": title });
  span.style.marginLeft = `${Math.min((100 * from) / whole, 99)}%`;
  span.style.width = `${(100 * (to - from)) / whole}%`;
  track.append(span);
  return track;
}

function statusOf(txn) {
  return h("span", { class: txn.stuck ? "bad" : TONES[txn.status] }, txn.status, txn.stuck && " (stuck)");
}

function duration(ms) {
  if (ms < 1000) return `${ms} ms`;
  return ms < 120000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 60000)} min`;
}
