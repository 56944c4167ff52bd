// The panels around the stage. Each function draws one of them for a frame.

import { html, svg } from "./lab-dom.js";
import { isCut, role } from "./lab-run.js";

const VERDICTS = {
  holds: ["✓", "holds"],
  reached: ["✓", "reached"],
  pending: ["…", "not yet"],
  violated: ["✕", "violated"],
};

/** A button that keeps the focus when it is drawn again with the same key. */
const button = (key, label, onclick, attributes = {}) =>
  html("button", { type: "button", "data-key": key, onclick, ...attributes }, label);

/** @param {import("./lab-run.js").Frame} frame */
export function checks(frame) {
  return frame.checks.map(({ name, verdict, how }) => html("li", { class: verdict },
    html("span", { class: "mark", role: "img", "aria-label": VERDICTS[verdict][1] }, VERDICTS[verdict][0]),
    html("span", {}, name, how && html("small", {}, how))));
}

/** The buttons that harm or repair the selected node. */
export function controls(run, frame, selected, actions) {
  const { status } = frame.states[selected];
  const fault = (key, verb, label, disabled = false) =>
    button(key, label, () => actions.inflict(`${verb}.${run.name(selected)}`), { disabled });
  const others = run.nodes.map((_, node) => node).filter((node) => node !== selected);
  const choose = (node) => button(`select ${node}`, run.name(node), () => actions.select(node),
    { "aria-pressed": String(node === selected) });
  const link = (node) => button(`link ${node}`, run.name(node), () => actions.toggleLink(selected, node), {
    class: "cuts", "aria-pressed": String(isCut(frame, selected, node)),
    "aria-label": `Cut the link from ${run.name(selected)} to ${run.name(node)}`,
  });
  const row = (label, ...buttons) =>
    [html("span", { class: "label" }, label), html("div", { class: "buttons" }, buttons)];
  return [
    row("Node", run.nodes.map((_, node) => choose(node))),
    row("Fault",
      status === "down" ? fault("life", "restart", "Restart") : fault("life", "kill", "Kill"),
      status === "paused" ? fault("pause", "resume", "Resume") : fault("pause", "pause", "Pause", status === "down"),
      fault("isolate", "partition", "Isolate"),
      button("clock", "Clock back", () => actions.inflict(`clock.${run.name(selected)}.300`)),
      frame.cuts.length > 0 && button("heal", "Heal all", () => actions.inflict("heal"))),
    row("Cut to", others.map(link)),
  ];
}

/** A button for each message that is under way. */
export function inFlight(run, messages, actions) {
  if (messages.length === 0) return html("span", { class: "label" }, "No message is under way.");
  return messages.map(({ id, from, to, label, tone }) => {
    const text = `${run.name(from)} → ${run.name(to)}: ${label}`;
    return button(`drop ${id}`, text, () => actions.drop(id), { class: tone, "aria-label": `Drop ${text}` });
  });
}

export function states(run, frame) {
  return frame.states.map((state) => html("tr", { class: frame.node === state.node && "current" },
    html("th", { scope: "row" }, run.name(state.node)),
    html("td", { class: `role ${state.status === "up" ? state.tone : state.status}` }, role(state)),
    html("td", {},
      state.fields.map(([name, value]) => html("span", { class: "field" }, `${name} `, html("b", {}, value))),
      state.cells.map(([text, tone]) => html("span", { class: `cell ${tone}` }, text)))));
}

export function faults(run, actions) {
  const chip = (fault, at) => {
    const [time, ...words] = fault.split(".");
    const text = `${words.join(" ")} at ${time} ms`;
    const attributes = { class: "fault", "aria-label": `Remove the fault ${text}` };
    return button(`fault ${at}`, `${text} ×`, () => actions.removeFault(at), attributes);
  };
  return [
    run.faults.length > 0 ? run.faults.map(chip) : html("span", { class: "label" }, "None."),
    button("reset", "Reset", actions.resetFaults, { title: "Return to the scene's own faults" }),
  ];
}

export function charts(run, frame) {
  return frame.charts.map((chart) => (chart.kind === "bars" ? bars(run, chart) : dial(run, chart)));
}

function bars(run, { title, bars: rows }) {
  const longest = Math.max(16, ...rows.map(([, length]) => length));
  return html("figure", { class: "bars" }, html("figcaption", {}, title),
    svg("svg", { viewBox: `0 0 300 ${rows.length * 20}` }, rows.map(([node, length, note], at) => {
      const width = (180 * length) / longest;
      return [
        svg("text", { x: 0, y: at * 20 + 14 }, run.name(node)),
        svg("rect", { class: `owner-${node}`, x: 24, y: at * 20 + 3, width, height: 14, rx: 3 }),
        svg("text", { x: 30 + width, y: at * 20 + 14 }, note),
      ];
    })));
}

/** Keys on the circle of hashes, in their owners' colors. Those that just moved are large. */
function dial(run, { title, note, keys, arcs }) {
  const point = (share, radius) =>
    [radius * Math.sin(2 * Math.PI * share), -radius * Math.cos(2 * Math.PI * share)];
  const arc = (owner, at) => svg("path", {
    class: `arc owner-${owner}`,
    d: `M${point(at / arcs.length, 70)}L${point((at + 1.2) / arcs.length, 70)}`,
  });
  const key = ([position, owner, moved], at) => {
    const [cx, cy] = point(position / 1000, 57 - (at % 3) * 8);
    return svg("circle", { class: `key owner-${owner} ${moved ? "moved" : ""}`, cx, cy, r: moved ? 4.2 : 2.2 });
  };
  const owners = [...new Set(keys.map(([, owner]) => owner))].sort();
  return html("figure", { class: "dial" }, html("figcaption", {}, title),
    svg("svg", { viewBox: "-78 -78 156 156", role: "img", "aria-label": `${title}: ${note}` },
      svg("circle", { class: "rim", r: 70 }), arcs.map(arc), keys.map(key), svg("text", { y: 4 }, note)),
    html("p", {}, owners.map((owner) => html("span", { class: `owner-${owner}` }, `● ${run.name(owner)} `))));
}
