// How the cluster is, in the header; and what the page says while its own node is silent.

import * as api from "./api.js";
import { h } from "./dom.js";
import { counted, utc } from "./format.js";

/** A node that has not told its ports is asked for them again after this time. */
const PORTS_EVERY_MS = 60_000;

const health = document.getElementById("health");
const silence = document.getElementById("silence");
let heardAt = null;
/** The other nodes, as the last status had them, and the port of each one's page by its number. */
let others = [];
const ports = new Map();
let portsDue = 0;

function say(word, kind) {
  health.className = kind;
  if (health.textContent !== word) health.textContent = word;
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
  if (status.problems.some((problem) => problem.bad)) say("✖ Requests are failing", "bad");
  else if (status.problems.length > 0) say(`▲ ${counted(status.problems.length, "warning")}`, "poor");
  else say("● Healthy", "good");
}

/** The node does not answer. The style sheet greys the view for as long as this notice is shown. */
export function silent() {
  say("✖ No answer", "bad");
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
