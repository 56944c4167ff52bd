// Plays one run: keeps the time and the step, and draws everything that depends on them.

import { Diagram } from "./lab-diagram.js";
import { html, redraw, set, svg } from "./lab-dom.js";
import * as panels from "./lab-panels.js";
import { isCut } from "./lab-run.js";
import { Stage } from "./lab-stage.js";

/** At normal speed, a simulated second takes eight real ones. */
const SLOWDOWN = 8;
const ICONS = {
  start: "M3 3h2v10H3zM13 3v10L6 8z",
  back: "M11 2.5 12.4 4l-4 4 4 4-1.4 1.5L5.5 8z",
  play: "M4 2.5v11L13.5 8z",
  pause: "M3.5 3h3v10h-3zM9.5 3h3v10h-3z",
  forward: "M5 2.5 3.6 4l4 4-4 4L5 13.5 10.5 8z",
};

const icon = (name) => svg("svg", { viewBox: "0 0 16 16" }, svg("path", { d: ICONS[name] }));
const card = (kind, title, ...content) =>
  html("section", { class: `card ${kind}` }, html("h2", {}, title), content);

export class Player {
  /**
   * @param {(faults: ?string[], time: number) => void} setFaults Asks for another run.
   * @param {() => void} onstop Called when the player comes to rest at a step.
   */
  constructor(setFaults, onstop) {
    Object.assign(this, { setFaults, onstop, run: null, step: 0, time: 0, selected: 0 });
    this.animation = null;
    this.actions = {
      select: (node) => this.select(node),
      inflict: (fault) => this.inflict(fault),
      drop: (id) => this.inflict(`drop.${id}`),
      toggleLink: (a, b) => this.inflict(
        `${isCut(this.frame, a, b) ? "heal" : "cut"}.${this.run.name(a)}.${this.run.name(b)}`),
      removeFault: (at) => setFaults(this.run.faults.toSpliced(at, 1), this.time),
      resetFaults: () => setFaults(null, this.time),
    };
    this.parts = {
      stage: html("div"),
      diagram: html("div", { class: "scrolls" }),
      legend: html("p", { class: "legend" }),
      sentence: html("p", { class: "sentence", "aria-live": "polite" }),
      clock: html("output", { "aria-live": "off" }),
      checks: html("ul", { class: "checks" }),
      charts: html("div", { class: "card charts" }),
      controls: html("div", { class: "controls" }),
      inFlight: html("div", { class: "buttons in-flight" }),
      faults: html("div", { class: "buttons faults" }),
      states: html("tbody"),
      story: html("ol", { class: "story" }),
    };
    const { parts } = this;
    this.element = html("div", { class: "player" },
      html("section", { class: "card theatre" }, parts.stage, parts.legend, parts.sentence, this.transport()),
      html("div", { class: "side" },
        card("", "Invariants and goals", parts.checks), parts.charts,
        card("break", "Break something", parts.controls,
          html("h3", {}, "Drop a message"), parts.inFlight,
          html("h3", {}, "Faults in this run"), parts.faults)),
      card("wide", "Space-time diagram", parts.diagram),
      card("", "The story", parts.story),
      card("", "State", html("table", {}, parts.states)));
  }

  get frame() {
    return this.run.frames[this.step];
  }

  /** @param {import("./lab-run.js").Run} run */
  load(run) {
    this.run = run;
    this.selected = Math.min(this.selected, run.nodes.length - 1);
    this.stage = new Stage(run, this.actions);
    this.diagram = new Diagram(run, (time) => this.seek(time));
    this.parts.stage.replaceChildren(this.stage.element);
    this.parts.diagram.replaceChildren(this.diagram.element);
    this.parts.legend.replaceChildren(...run.legend.map(([text, tone]) => html("span", { class: tone }, text)));
    this.slider.max = run.frames.length - 1;
    redraw(this.parts.faults, panels.faults(run, this.actions));
    this.story = run.frames.flatMap(({ at, text, weight }, step) => (weight === "detail" ? [] : [{
      step,
      element: html("li", { class: weight, onclick: () => this.goTo(step) }, html("time", {}, at), text),
    }]));
    this.parts.story.replaceChildren(...this.story.map(({ element }) => element));
  }

  /** Stops at a step. */
  goTo(step) {
    const clamped = Math.max(0, Math.min(step, this.run.frames.length - 1));
    this.stop();
    this.show(clamped, this.run.frames[clamped].at, true);
    this.onstop();
  }

  /** Stops at a time. */
  seek(time) {
    this.stop();
    this.showTime(time, true);
    this.onstop();
  }

  showTime(time, force) {
    const clamped = Math.max(0, Math.min(time, this.run.duration));
    this.show(this.run.stepAt(clamped), clamped, force);
  }

  /** Moves to the next or the previous step of the story. */
  skip(direction) {
    const next = direction > 0
      ? this.story.find(({ step }) => step > this.step)
      : this.story.findLast(({ step }) => step < this.step);
    this.goTo(next?.step ?? direction * Infinity);
  }

  toggle() {
    if (this.animation !== null) return this.seek(this.time);
    if (this.time >= this.run.duration) this.goTo(0);
    let last = performance.now();
    const advance = (now) => {
      const elapsed = Math.max(0, Math.min(now - last, 100));
      last = now;
      this.showTime(this.time + (elapsed * this.speed.value) / SLOWDOWN, false);
      if (!this.element.isConnected) this.stop();
      else if (this.time >= this.run.duration) this.seek(this.time);
      else this.animation = requestAnimationFrame(advance);
    };
    this.animation = requestAnimationFrame(advance);
    this.showPlaying();
  }

  stop() {
    cancelAnimationFrame(this.animation);
    this.animation = null;
    this.showPlaying();
  }

  select(node) {
    this.selected = node;
    this.show(this.step, this.time, true);
  }

  /**
   * Adds a fault now. Later drops are removed, because their messages get other numbers. Whoever kills,
   * pauses or revives a node takes it over, so what was planned for its life is removed too.
   */
  inflict(fault) {
    const now = Math.floor(this.time);
    const nodeOf = (text) => /\b(?:kill|restart|pause|resume)\.(.+)$/.exec(text)?.[1];
    const isOverruled = (it) => it.includes(".drop.") || (nodeOf(fault) !== undefined && nodeOf(it) === nodeOf(fault));
    const kept = this.run.faults.filter((it) => parseInt(it) <= now || !isOverruled(it));
    this.setFaults([...kept, `${now}.${fault}`], now);
  }

  transport() {
    const button = (name, label, onclick) =>
      html("button", { type: "button", class: name, "aria-label": label, title: label, onclick }, icon(name));
    this.playButton = button("play", "Play (Space)", () => this.toggle());
    this.slider = html("input", {
      type: "range", min: 0, "aria-label": "Step", oninput: () => this.goTo(Number(this.slider.value)),
    });
    this.speed = html("select", { "aria-label": "Speed" },
      [0.25, 0.5, 1, 2, 4].map((value) => html("option", { value, selected: value === 1 }, `${value}×`)));
    this.background = html("input", { type: "checkbox", onchange: () => this.select(this.selected) });
    return html("div", { class: "transport" },
      button("start", "Rewind (Home)", () => this.goTo(0)),
      button("back", "Step back (←)", () => this.goTo(this.step - 1)),
      this.playButton,
      button("forward", "Step (→)", () => this.goTo(this.step + 1)),
      this.slider, this.parts.clock, this.speed,
      html("label", {}, this.background, "Heartbeats"));
  }

  showPlaying() {
    const playing = this.animation !== null;
    const label = `${playing ? "Pause" : "Play"} (Space)`;
    set(this.playButton, { "aria-label": label, title: label });
    this.playButton.replaceChildren(icon(playing ? "pause" : "play"));
  }

  show(step, time, force) {
    const moved = force || step !== this.step;
    Object.assign(this, { step, time });
    this.stage.showTime(time, this.background.checked);
    this.diagram.showTime(time, this.background.checked);
    this.parts.clock.textContent = `${Math.floor(time)} ms`;
    if (moved) this.showFrame(force);
  }

  showFrame(force) {
    const { run, frame, parts, actions } = this;
    const told = this.story.findLast(({ step }) => step <= this.step);
    this.stage.showFrame(frame, this.selected);
    this.slider.value = this.step;
    // While playing, small steps pass too quickly to be read.
    const { text, weight } = this.animation === null || !told ? frame : run.frames[told.step];
    if (parts.sentence.textContent !== text) parts.sentence.textContent = text;
    parts.sentence.dataset.weight = weight;
    redraw(parts.checks, panels.checks(frame));
    redraw(parts.states, panels.states(run, frame));
    if (frame.charts !== this.charts) redraw(parts.charts, panels.charts(run, frame));
    this.charts = frame.charts;
    // A button that is replaced between press and release loses its click.
    const faults = String([frame.states[this.selected].status, frame.cuts]);
    if (force || faults !== this.faults) {
      redraw(parts.controls, panels.controls(run, frame, this.selected, actions));
    }
    this.faults = faults;
    const shown = ({ tone }) => this.background.checked || tone !== "background";
    redraw(parts.inFlight, panels.inFlight(run, run.inFlight(this.time).filter(shown), actions));
    for (const entry of this.story) {
      entry.element.classList.toggle("ahead", entry.step > this.step);
      set(entry.element, { "aria-current": entry === told && "step" });
    }
    parts.story.scrollTop = (told?.element.offsetTop ?? 0) - parts.story.clientHeight / 2;
  }
}
