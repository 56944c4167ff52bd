// What the scripts of the Topics tab share: addresses, paths of the API, and the chart over time.

import { call } from "./api.js";
import { lineChart } from "./charts.js";
import { h, line } from "./dom.js";
import { view } from "./view.js";
import { address, here, tabs } from "./widgets.js";

const SPANS = { minutes: 600_000, "": 3_600_000, day: 86_400_000 };
const SPAN_TITLES = { minutes: "10 minutes", "": "1 hour", day: "24 hours" };

export const topicPath = (name) => `/v1/topics/${encodeURIComponent(name)}`;
export const groupPath = (name) => `/v1/consumer-groups/${encodeURIComponent(name)}`;
export const link = (query, text) => h("a", { href: address("topics", query), class: "data" }, line(String(text)));
export const title = (name) => [h("a", { href: "#/topics" }, "Topics"), " / ", line(name)];
export const leave = () => { location.hash = "#/topics"; };

/** A choice of the range, and a chart of a route's `series`. `chart` has the arguments of `lineChart`. */
export function chartOverTime(query, path, ...chart) {
  const range = Object.hasOwn(SPANS, query.get("range")) ? query.get("range") : "";
  const draw = async () => {
    const { series, step_ms } = await call(`${path}?span_ms=${SPANS[range]}`);
    return lineChart(...chart).draw(series, step_ms);
  };
  return [tabs("Range", SPAN_TITLES, range, (range) => here({ range }), "switch"), view(draw)];
}

/** The milliseconds since 1970 of a field for a date and a time in UTC. */
export function timeOf(text) {
  const ms = Date.parse(`${text}Z`);
  if (Number.isNaN(ms)) throw new Error(`"${text}" is not a time; expected one like 2026-01-31T12:00.`);
  return ms;
}

/** A field for an offset or a time, which appears when `select` has that value. */
export function positionField(select, value) {
  const field = h("input", { min: 0, step: 1 });
  const name = document.createTextNode("");
  const node = h("div", { class: "field" }, h("label", {}, name, field));
  const adapt = () => {
    node.hidden = !["offset", "time"].includes(select.value);
    field.disabled = node.hidden;
    field.required = true;
    field.type = select.value === "time" ? "datetime-local" : "number";
    name.textContent = select.value === "time" ? "Time in UTC" : "Offset";
  };
  select.addEventListener("change", adapt);
  adapt();
  field.value = value ?? "";
  return [node, field];
}
