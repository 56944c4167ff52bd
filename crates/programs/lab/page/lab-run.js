// A run as the server sends it, with the changes of each step folded into complete frames.

/**
 * @typedef {{node: number, status: string, role: string, tone: string, fields: string[][],
 *   cells: string[][], parent: ?number}} NodeState
 * @typedef {{at: number, node: ?number, text: string, weight: string, states: NodeState[],
 *   cuts: number[][], checks: object[], charts: object[]}} Frame
 * @typedef {{id: number, from: number, to: number, label: string, tone: string, sent: number,
 *   arrives: number, lost: ?number}} Message
 */

export class Run {
  /** @param {object} answer The body of /v1/lab/run. */
  constructor(answer) {
    const { seed, choices, faults, duration, nodes, links, legend } = answer;
    Object.assign(this, { seed, choices, faults, duration, nodes, links, legend });
    /** @type {Message[]} */
    this.messages = answer.messages.map((message, id) => ({ ...message, id }));
    /** @type {Frame[]} */
    this.frames = [];
    let last = { states: [], cuts: [], checks: [], charts: [] };
    for (const step of answer.steps) {
      const states = [...last.states];
      for (const state of step.states) states[state.node] = state;
      const changes = Object.entries(step).filter(([, value]) => value !== null);
      last = { ...last, ...Object.fromEntries(changes), node: step.node, states };
      this.frames.push(last);
    }
  }

  /** @param {number} node */
  name(node) {
    return this.nodes[node].name;
  }

  /** The last step that has happened at `time`. */
  stepAt(time) {
    return Math.max(0, this.frames.findLastIndex((frame) => frame.at <= time));
  }

  /** The messages that are under way at `time`. */
  inFlight(time) {
    return this.messages.filter(({ sent, arrives, lost }) => sent <= time && time < (lost ?? arrives));
  }
}

/** @type {(frame: Frame, a: number, b: number) => boolean} */
export const isCut = (frame, a, b) =>
  frame.cuts.some(([low, high]) => low === Math.min(a, b) && high === Math.max(a, b));

/** What a node shows as its role. @param {NodeState} state */
export const role = (state) => (state.status === "up" ? state.role : state.status);
