// The space-time diagram: a lane for each node, time to the right, and a line for each message.

import { set, svg } from "./lab-dom.js";

const WIDTH = 1100;
const LEFT = 104;
const RIGHT = 16;
const TOP = 26;

export class Diagram {
  /** @type {(run: import("./lab-run.js").Run, seek: (time: number) => void)} */
  constructor(run, seek) {
    this.run = run;
    this.lane = Math.min(34, 170 / run.nodes.length);
    this.height = TOP + this.lane * run.nodes.length;
    this.future = svg("rect", { class: "future", y: TOP - 10, height: this.height });
    this.cursor = svg("line", { class: "cursor", y1: TOP - 10, y2: this.height });
    const follow = (event) => {
      if (event.buttons !== 1) return;
      const { left, width } = this.element.getBoundingClientRect();
      const x = ((event.clientX - left) * WIDTH) / width;
      seek(((x - LEFT) * run.duration) / (WIDTH - LEFT - RIGHT));
    };
    this.element = svg("svg", {
      class: "diagram", viewBox: `0 0 ${WIDTH} ${this.height}`, role: "img",
      "aria-label": "Space-time diagram", onpointerdown: follow, onpointermove: follow,
    },
    this.axis(), this.partitions(), run.nodes.map((_, node) => this.lifeline(node)),
    run.messages.map((message) => this.message(message)), this.events(), this.future, this.cursor);
  }

  /** @type {(time: number, background: boolean) => void} */
  showTime(time, background) {
    const x = this.x(time);
    set(this.future, { x, width: WIDTH - x });
    set(this.cursor, { x1: x, x2: x });
    this.element.classList.toggle("with-background", background);
  }

  x(time) {
    return LEFT + (time * (WIDTH - LEFT - RIGHT)) / this.run.duration;
  }

  y(node) {
    return TOP + this.lane * (node + 0.35);
  }

  axis() {
    const step = this.run.duration > 2000 ? 500 : this.run.duration > 1000 ? 200 : 100;
    const times = Array.from({ length: Math.ceil(this.run.duration / step) }, (_, at) => at * step);
    return times.map((time) => [
      svg("line", { class: "grid", x1: this.x(time), x2: this.x(time), y1: 16, y2: this.height }),
      svg("text", { class: "tick", x: this.x(time), y: 11 }, `${time} ms`),
    ]);
  }

  /** The periods in which `describe(frame)` stays the same, as [description, x, width]. */
  periods(describe) {
    const { frames, duration } = this.run;
    const starts = frames.filter((it, at) => at === 0 || describe(it) !== describe(frames[at - 1]));
    return starts.map((frame, at) => {
      const x = this.x(frame.at);
      return [describe(frame), x, this.x(starts[at + 1]?.at ?? duration) - x];
    });
  }

  partitions() {
    return this.periods((frame) => frame.cuts.length > 0).filter(([cut]) => cut).map(([, x, width]) =>
      svg("rect", { class: "partition", x, width, y: TOP - 10, height: this.height }));
  }

  lifeline(node) {
    const y = this.y(node);
    const kind = ({ states }) => (states[node].status === "up" ? states[node].tone : states[node].status);
    return [
      svg("text", { class: "lane", x: LEFT - 10, y: y + 4 }, this.run.name(node)),
      ...this.periods(kind).map(([name, x, width]) =>
        svg("line", { class: `life ${name}`, x1: x, x2: x + width, y1: y, y2: y })),
    ];
  }

  message({ from, to, sent, arrives, lost, tone, label }) {
    if (sent >= this.run.duration) return null;
    const end = Math.min(lost ?? arrives, this.run.duration);
    // A lost message stops short of its receiver's lane.
    const share = ((end - sent) / (arrives - sent)) * (lost === null ? 1 : 0.75);
    const [x1, y1] = [this.x(sent), this.y(from)];
    const [x2, y2] = [x1 + (this.x(arrives) - x1) * share, y1 + (this.y(to) - y1) * share];
    const tip = lost === null
      ? svg("circle", { cx: x2, cy: y2, r: 1.8 })
      : svg("path", { class: "cross", d: `M${x2 - 3} ${y2 - 3}l6 6m0 -6l-6 6` });
    return svg("g", { class: `arrow ${tone}` },
      svg("title", {}, label), svg("line", { x1, y1, x2, y2 }), tip);
  }

  events() {
    const marked = this.run.frames.filter(({ weight, node }) => weight !== "detail" && node !== null);
    return marked.map(({ at, node, weight, text }) => svg("circle",
      { class: `event ${weight}`, cx: this.x(at), cy: this.y(node), r: weight === "story" ? 3.5 : 5 },
      svg("title", {}, text)));
  }
}
