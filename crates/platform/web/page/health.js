// How the cluster is, in the header; and what the page says while its own node is silent.

import * as api from "./api.js";
import { h } from "./dom.js";
import { counted, utc } from "./format.js";
import { state } from "./permissions.js";

/** A node that has not told its ports is asked for them again after this time. */
const PORTS_EVERY_MS = 60_000;
/** What the header calls a cluster that serves no clients. */
const STATES = { standby: "Standby", promoting: "Being promoted", opening: "Being promoted", fenced: "Fenced" };
const SIGNS = { bad: "✖", poor: "▲", good: "●" };

const health = document.getElementById("health");
const silence = document.getElementById("silence");
let heardAt = null;
/** The other nodes, as the last status had them, and the port of each one's page by its number. */
let others = [];
const ports = new Map();
let portsDue = 0;

function say(verdict, tone) {
  const text = [SIGNS[tone], [STATES[state], verdict].filter(Boolean).join(": ")].filter(Boolean).join(" ");
  health.className = tone;
  if (health.textContent !== text) health.textContent = text;
}

/** The words and the tone for the worst problems, which come first. */
function verdictOf(problems) {
  const worst = problems.filter((it) => it.severity === problems[0].severity);
  const headline = worst.find((it) => it.headline)?.headline;
  switch (worst[0]?.severity) {
    case "failing": return [headline ?? "Requests are failing", "bad"];
    case "urgent": return [headline ?? counted(worst.length, "urgent problem"), "bad"];
    case "warning": return [headline ?? counted(worst.length, "warning"), "poor"];
    default: return [headline ?? "Healthy", "good"];
  }
}

/** The node has answered. The status is null for a user who may not see it. */
export function heard(status) {
  const own = status?.nodes.find((node) => node.status)?.status;
  // Its HTTP port answers, but not the node's main thread.
  if (status && !own) return silent();
  heardAt = Date.now();
  silence.hidden = true;
  if (!status) return say("", "");
  others = own.nodes.filter((node) => node.node !== own.node);
  findPorts();
  say(...verdictOf(status.problems));
}

/** The node does not answer. The style sheet greys the view for as long as this notice is shown. */
export function silent() {
  say("No answer", "bad");
  if (!silence.hidden) return;
  silence.hidden = false;
  silence.replaceChildren(
    h("p", {}, h("strong", {}, "The node that serves this page does not answer."),
      heardAt && ` What you see is from ${utc(heardAt)} or earlier.`),
    h("p", {}, others.length > 0 ? ["Try another node: ", others.map((node, at) => [at > 0 && ", ", link(node)])] : "Check its process and its log."));
}

function link({ node, client_address }) {
  const host = client_address.replace(/:\d+$/, "");
  if (!host || !ports.get(node)) return `n${node}${host && ` on ${host}`}`;
  const origin = `${location.protocol}//${host}:${ports.get(node)}`;
  return [`n${node} at `, h("a", { href: `${origin}/` }, origin)];
}

async function findPorts() {
  if (Date.now() < portsDue || others.every((it) => !it.live || ports.get(it.node))) return;
  portsDue = Date.now() + PORTS_EVERY_MS;
  const { nodes } = await api.overview().catch(() => ({ nodes: [] }));
  for (const it of nodes) ports.set(it.node, (location.protocol === "https:" ? it.https_port : it.http_port) ?? ports.get(it.node));
}
