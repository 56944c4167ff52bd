// Small charts with axes: lines over time, and bars that compare things.

import { h } from "./dom.js";

const SVG = "http://www.w3.org/2000/svg";
const [WIDTH, HEIGHT] = [300, 80];
/** A line is interrupted where points are further apart than this. */
const GAP_MS = 5000;
const SPAN_MIN_MS = 60_000;

function svg(tag, attributes, ...children) {
  const node = document.createElementNS(SVG, tag);
  Object.entries(attributes).forEach(([name, value]) => node.setAttribute(name, value));
  node.append(...children);
  return node;
}

/** A number with a unit; `format` for the charts. */
export const withUnit = (unit) => (number) => `${short(number)}${unit && " "}${unit}`;

export function short(number) {
  const [value, unit] = number >= 1e9 ? [number / 1e9, " G"] : number >= 1e6 ? [number / 1e6, " M"] : number >= 1e4 ? [number / 1e3, " k"] : [number, ""];
  return value.toLocaleString("en", { maximumSignificantDigits: value >= 1000 ? 4 : 3 }) + unit;
}

/** The end of an axis that has room for these values: 1, 2 or 5 times a power of ten, and at least `least`. */
function axisEnd(values, least) {
  const most = Math.max(least, ...values);
  const power = 10 ** Math.floor(Math.log10(most));
  return [1, 2, 5, 10].map((factor) => factor * power).find((end) => end >= most);
}

const ticks = (end, format) => [0, end / 2, end].map((value) => h("span", {}, value ? format(value) : "0"));

/**
 * A chart of fields of points over time. `lines` maps each field to its name in the legend.
 * Its `draw(points)` takes objects with `at_ms`; a field that is null leaves a gap.
 */
export function lineChart(name, format, lines, least = 2) {
  const fields = Object.keys(lines);
  const [now, vertical, horizontal] = [h("strong", {}, "–"), h("div", { class: "y-axis" }), h("div", { class: "x-axis" })];
  const paths = fields.map((_, at) => svg("path", { class: `line-${at}` }));
  const grid = svg("path", { class: "grid", d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}` });
  const plot = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" }, grid, ...paths);
  const legend = fields.length > 1 && fields.map((field, at) => h("small", { class: `line-${at}` }, ` ${lines[field]}`));
  const node = h("figure", { class: "chart" },
    h("figcaption", {}, h("span", {}, name, legend), now), h("div", { class: "plot" }, vertical, plot, horizontal));
  node.draw = (points) => {
    if (points.length === 0) return;
    const end = axisEnd(points.flatMap((point) => fields.map((field) => point[field] ?? 0)), least);
    const to = points.at(-1).at_ms;
    const from = Math.min(points[0].at_ms, to - SPAN_MIN_MS);
    fields.forEach((field, line) => {
      const known = points.filter((point) => point[field] !== null);
      const steps = known.map((point, at) => {
        const place = `${(((point.at_ms - from) / (to - from)) * WIDTH).toFixed(1)} ${(HEIGHT * (1 - point[field] / end)).toFixed(1)}`;
        return at > 0 && point.at_ms - known[at - 1].at_ms <= GAP_MS ? `L${place}` : `M${place}h0`;
      });
      paths[line].setAttribute("d", steps.join(""));
    });
    const newest = points.at(-1)[fields[0]];
    now.textContent = newest === null ? "–" : format(newest);
    vertical.replaceChildren(...ticks(end, format).reverse());
    const clock = (ms) => h("span", {}, new Date(ms).toLocaleTimeString("en-GB"));
    horizontal.replaceChildren(...[from, (from + to) / 2, to].map(clock));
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
    const end = axisEnd(bars.map((bar) => bar.value), 2);
    const row = ({ label, value }) => [
      h("span", { class: "label", title: label }, label),
      svg("svg", { viewBox: "0 0 100 10", preserveAspectRatio: "none", "aria-hidden": "true" },
        svg("rect", { y: 2, height: 6, width: (100 * value) / end })),
      h("span", { class: "value" }, format(value)),
    ];
    body.replaceChildren(...bars.flatMap(row), h("div", { class: "x-axis" }, ticks(end, short)));
  };
  return node;
}
