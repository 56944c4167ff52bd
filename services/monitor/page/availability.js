// The cluster's availability, and its outages.

import { ask } from "./api.js";
import { h, table } from "./dom.js";
import { trouble } from "./view.js";

function duration(ms) {
  const units = [[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"]];
  const [size, unit] = units.find(([size]) => ms >= 2 * size) ?? [1000, "s"];
  return `${(ms / size).toLocaleString("en", { maximumFractionDigits: 1 })} ${unit}`;
}

/** Rounds down, so that a short outage never looks like none. */
const floor = (number, digits) => Math.floor(number * 10 ** digits) / 10 ** digits;

const percent = (one) => (one.availability === null ? "–" : `${floor(one.availability * 100, 4)} %`);

function windows(report) {
  return table(["last", "availability", "nines", "unavailable", "observed"], report.windows.map((one) => [
    one.window,
    percent(one),
    one.nines === null ? "no outage" : floor(one.nines, 1).toFixed(1),
    duration(one.unavailable_ms),
    duration(one.observed_ms),
  ]));
}

function outages(report) {
  if (report.outages.length === 0) return h("p", { class: "faint" }, "There was none in the last 30 days.");
  return table(["began", "lasted"], report.outages.map((outage) => [
    new Date(outage.start_ms).toLocaleString(),
    outage.ongoing ? h("span", { class: "bad" }, `${duration(outage.duration_ms)} so far`) : duration(outage.duration_ms),
  ]));
}

function services({ services = [] }) {
  if (services.length === 0) return h("p", { class: "faint" }, "No service has stored anything yet.");
  return table(["service", "health", "hour", "day", "month", "outages", "failing on"], services.map((one) => [
    one.service,
    one.health === "up" ? one.health : h("span", { class: "bad" }, one.health),
    ...one.windows.map(percent),
    String(one.outages.length),
    one.failing.map(({ node, reason }) => `n${node}: ${reason}`).join("; ") || "–",
  ]));
}

function roles({ roles = [] }) {
  if (roles.length === 0) return h("p", { class: "faint" }, "No node holds a role.");
  return table(["role", "node", "epoch"], roles.map((one) => [
    one.role,
    one.node === null ? "unknown" : `n${one.node}`,
    String(one.epoch ?? "–"),
  ]));
}

export default function availability() {
  const content = h("div", { id: "availability" });
  const page = h("div", {},
    h("h1", {}, "Availability"),
    h("p", { class: "faint" }, "The cluster counts as available while any node's probes of a write and a read succeed within a second."),
    content);
  page.onstatus = () => ask("/v1/availability").then(
    (report) => content.replaceChildren(
      windows(report),
      h("h2", {}, "Outages"), outages(report),
      h("h2", {}, "Services"), services(report),
      h("h2", {}, "Roles"), roles(report),
    ),
    (error) => content.replaceChildren(trouble(error)),
  );
  page.onstatus();
  return page;
}
