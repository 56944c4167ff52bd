// The picture of the nodes, their links and the messages that are under way.

import { set, svg } from "./lab-dom.js";
import { isCut, role } from "./lab-run.js";

const WIDTH = 760;
const HEIGHT = 400;
const RADIUS = 23;
/** The approximate width of a character in a label. */
const CHARACTER = 6.2;
/** How long a lost message stays visible, in simulated milliseconds. */
const FADE_MS = 45;

export class Stage {
  /**
   * @param {import("./lab-run.js").Run} run
   * @param {{select: Function, toggleLink: Function, drop: Function}} actions
   */
  constructor(run, actions) {
    this.run = run;
    this.actions = actions;
    this.spots = run.nodes.map(({ x, y }) => [(x * WIDTH) / 100, (y * HEIGHT) / 100]);
    this.links = svg("g");
    this.nodes = svg("g");
    this.messages = svg("g");
    /** The element of each visible message. It is kept while it moves, so it can be clicked. */
    this.flying = new Map();
    this.element = svg(
      "svg",
      { class: "stage", viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": "The nodes" },
      this.links, this.nodes, this.messages,
    );
  }

  /** @type {(frame: import("./lab-run.js").Frame, selected: number) => void} */
  showFrame(frame, selected) {
    const treeLinks = frame.states
      .filter(({ parent, status }) => parent !== null && status !== "down")
      .map(({ node, parent }) => [Math.min(node, parent), Math.max(node, parent)]);
    const inTree = new Set(treeLinks.map(String));
    const all = [...this.run.links, ...treeLinks, ...frame.cuts];
    const links = [...new Map(all.map((link) => [String(link), link])).values()];
    this.links.replaceChildren(...links.map((link) => this.link(frame, link, inTree.has(`${link}`))));
    this.nodes.replaceChildren(...frame.states.map((state) => this.node(frame, state, selected)));
  }

  /** @type {(time: number, background: boolean) => void} */
  showTime(time, background) {
    const visible = this.run.messages.filter(({ sent, arrives, lost, tone }) =>
      sent <= time && time < (lost === null ? arrives : lost + FADE_MS)
      && (background || tone !== "background"));
    for (const [message, element] of this.flying) {
      if (!visible.includes(message) && this.flying.delete(message)) element.remove();
    }
    for (const message of visible) {
      if (!this.flying.has(message)) {
        this.flying.set(message, this.messages.appendChild(this.message(message)));
      }
      const isLost = message.lost !== null && time >= message.lost;
      const elapsed = Math.min(time, message.lost ?? time) - message.sent;
      const [x, y] = this.along(message, elapsed / (message.arrives - message.sent));
      const opacity = isLost ? 1 - (time - message.lost) / FADE_MS : null;
      set(this.flying.get(message), { transform: `translate(${x} ${y})`, opacity });
      this.flying.get(message).classList.toggle("lost", isLost);
    }
  }

  /** A point between the rims of two nodes, a little to the right so that answers pass by. */
  along({ from, to }, share) {
    const [[x1, y1], [x2, y2]] = [this.spots[from], this.spots[to]];
    const length = Math.hypot(x2 - x1, y2 - y1);
    const [dx, dy] = [(x2 - x1) / length, (y2 - y1) / length];
    const margin = RADIUS + 22;
    const distance = margin + share * (length - 2 * margin);
    return [x1 + dx * distance - dy * 9, y1 + dy * distance + dx * 9];
  }

  link(frame, [a, b], inTree) {
    const [[x1, y1], [x2, y2]] = [this.spots[a], this.spots[b]];
    const cut = isCut(frame, a, b);
    const kind = cut ? "cut" : inTree ? "tree" : "";
    return svg("g", { class: `link ${kind}`, onpointerdown: () => this.actions.toggleLink(a, b) },
      svg("title", {}, `${cut ? "Repair" : "Cut"} the link ${this.run.name(a)} – ${this.run.name(b)}`),
      svg("line", { class: "target", x1, y1, x2, y2 }),
      svg("line", { x1, y1, x2, y2 }));
  }

  node(frame, state, selected) {
    const { name, client } = this.run.nodes[state.node];
    const half = Math.max(RADIUS, name.length * 4.2 + 10);
    const shape = (kind, grow) => svg("rect", {
      class: kind, x: -half - grow, y: -RADIUS - grow, rx: client ? 8 + grow : RADIUS + grow,
      width: 2 * (half + grow), height: 2 * (RADIUS + grow),
    });
    const classes = ["node", state.tone, state.status, state.node === selected ? "selected" : ""];
    return svg("g", {
      class: classes.join(" "),
      transform: `translate(${this.spots[state.node]})`,
      onpointerdown: () => this.actions.select(state.node),
    },
    svg("title", {}, `Select ${name}`),
    frame.node === state.node && shape("halo", 7),
    shape("body", 0),
    svg("text", { class: "name", y: 5 }, name),
    svg("text", { class: "role", y: RADIUS + 16 }, role(state)),
    cells(state.cells));
  }

  message({ id, label, tone }) {
    const width = label.length * CHARACTER + 14;
    const parts = tone === "background"
      ? [svg("circle", { r: 3 })]
      : [svg("rect", { x: -width / 2, y: -9, width, height: 18, rx: 9 }), svg("text", { y: 4 }, label)];
    return svg("g", { class: `message ${tone}`, onpointerdown: () => this.actions.drop(id) },
      svg("title", {}, `Drop "${label}"`), parts);
  }
}

/** A row of boxes below a node: the last ones, if there is no room for all. */
function cells(all) {
  const widthOf = ([text]) => text.length * 5.6 + 8;
  const total = (row) => row.reduce((sum, cell) => sum + widthOf(cell) + 2, -2);
  let row = all;
  for (let first = 1; total(row) > 190 && first < all.length; first++) {
    row = [["…", "plain"], ...all.slice(first)];
  }
  let x = -total(row) / 2;
  return row.map((cell) => {
    const [left, width] = [x, widthOf(cell)];
    x += width + 2;
    return svg("g", { class: `cell ${cell[1]}` },
      svg("rect", { x: left, y: RADIUS + 22, width, height: 16, rx: 3 }),
      svg("text", { x: left + width / 2, y: RADIUS + 33.5 }, cell[0]));
  });
}
