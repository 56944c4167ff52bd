// Small charts with axes: lines over time, and bars that compare things.

import { h } from "./dom.js";
import { size, sizePerSecond } from "./format.js";

const SVG = "http://www.w3.org/2000/svg";
const [WIDTH, HEIGHT] = [300, 80];
/** A line is interrupted where points are more steps apart than this. */
const GAP_STEPS = 2.5;
/** The time axis has room for at least so many steps. */
const SPAN_STEPS_MIN = 12;

function svg(tag, attributes, ...children) {
  const node = document.createElementNS(SVG, tag);
  Object.entries(attributes).forEach(([name, value]) => node.setAttribute(name, value));
  node.append(...children);
  return node;
}

/** The end of an axis with room for these values, and at least `least`. It is round in the unit of `format`. */
function axisEnd(values, least, format) {
  const most = Math.max(least, ...values);
  if (format === size || format === sizePerSecond) return 2 ** Math.ceil(Math.log2(most));
  const power = 10 ** Math.floor(Math.log10(most));
  return [1, 2, 5, 10].map((factor) => factor * power).find((end) => end >= most);
}

const ticks = (end, format) => [0, end / 2, end].map((value) => h("span", {}, value ? format(value) : "0"));

/** A time of day, as exact as a span of this length needs it. */
const clock = (ms, spanMs) => new Date(ms).toLocaleString("en-GB", {
  weekday: spanMs > 43_200_000 ? "short" : undefined, hour: "2-digit", minute: "2-digit", second: spanMs < 900_000 ? "2-digit" : undefined,
});

/** The runs of a field's points without a gap, each as a list of places in the plot. */
function runsOf(points, field, stepMs, place) {
  const runs = [];
  let lastMs = -Infinity;
  for (const point of points.filter((it) => it[field] != null)) {
    if (point.at_ms - lastMs > GAP_STEPS * stepMs) runs.push([]);
    runs.at(-1).push(place(point.at_ms, point[field]));
    lastMs = point.at_ms;
  }
  return runs;
}

/** Lines without axes. Its `draw(points, stepMs, end)` returns the first and the last time of the plot. */
export function plot(fields) {
  const area = svg("path", { class: "area line-0" });
  const paths = fields.map((_, at) => svg("path", { class: `line-${at}` }));
  const node = svg("svg", { class: "lines", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, area, ...paths);
  node.draw = (points, stepMs, end) => {
    const to = points.at(-1).at_ms;
    const from = Math.min(points[0].at_ms, to - SPAN_STEPS_MIN * stepMs);
    const place = (ms, value) => [((ms - from) / (to - from)) * WIDTH, HEIGHT * (1 - value / end)].map((it) => it.toFixed(1));
    const lines = fields.map((field) => runsOf(points, field, stepMs, place));
    lines.forEach((runs, at) => paths[at].setAttribute("d", runs.map((run) => `M${run.join("L")}h0`).join("")));
    area.setAttribute("d", lines[0].map((run) => `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}z`).join(""));
    return [from, to];
  };
  return node;
}

/**
 * A chart of fields of points over time. `lines` maps each field to its name in the legend.
 * Its `draw(points, stepMs)` takes objects with `at_ms`; a field that is null leaves a gap.
 * The caption has the newest values, or those under the pointer.
 */
export function lineChart(name, format, lines, least = 2) {
  const fields = Object.keys(lines);
  const [values, when] = [h("small", { class: "values" }, "No data yet."), h("small")];
  const [vertical, horizontal, curves] = [h("div", { class: "y-axis" }), h("div", { class: "x-axis" }), plot(fields)];
  curves.prepend(svg("path", { class: "grid", d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}` }));
  const node = h("figure", { class: "chart" },
    h("figcaption", {}, h("span", {}, name), when), values, h("div", { class: "plot" }, vertical, curves, horizontal));
  let [drawn, from, to, pointer] = [[], 0, 0, null];
  const caption = () => {
    if (drawn.length === 0) return;
    const distance = (point) => Math.abs(point.at_ms - from - (pointer ?? 1) * (to - from));
    const point = drawn.reduce((best, it) => (distance(it) < distance(best) ? it : best));
    when.textContent = pointer === null ? "" : clock(point.at_ms, to - from);
    values.replaceChildren(...fields.map((field, at) =>
      h("span", { class: `line-${at}` }, h("strong", {}, format(point[field])), ` ${lines[field]}`)));
  };
  const point = (fraction) => {
    pointer = fraction;
    caption();
  };
  curves.addEventListener("pointermove", (event) => {
    const { left, width } = curves.getBoundingClientRect();
    point((event.clientX - left) / width);
  });
  curves.addEventListener("pointerleave", () => point(null));
  node.draw = (points, stepMs) => {
    if (points.length === 0) return node;
    const end = axisEnd(points.flatMap((it) => fields.map((field) => it[field] ?? 0)), least, format);
    drawn = points;
    [from, to] = curves.draw(points, stepMs, end);
    vertical.replaceChildren(...ticks(end, format).reverse());
    horizontal.replaceChildren(...[from, (from + to) / 2, to].map((ms) => h("span", {}, clock(ms, to - from))));
    caption();
    return node;
  };
  return node;
}

/** A chart of bars. Its `draw(bars, summary)` takes `{ label, value }`; `empty` is shown if there is none. */
export function barChart(name, format, empty) {
  const [summary, body] = [h("strong"), h("div", { class: "bars" })];
  const node = h("figure", { class: "chart" }, h("figcaption", {}, h("span", {}, name), summary), body);
  node.draw = (bars, text = "") => {
    summary.textContent = text;
    if (bars.length === 0) return body.replaceChildren(h("small", { class: "empty" }, empty));
    const end = axisEnd(bars.map((bar) => bar.value), 2, format);
    const row = ({ label, value }) => [
      h("span", { class: "label", title: label }, label),
      svg("svg", { viewBox: "0 0 100 10", preserveAspectRatio: "none", "aria-hidden": "true" },
        svg("rect", { y: 2, height: 6, width: (100 * value) / end })),
      h("span", { class: "value" }, format(value)),
    ];
    body.replaceChildren(...bars.flatMap(row));
  };
  return node;
}
