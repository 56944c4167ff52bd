// The lab's page: the list of scenes, a scene's settings, and the address that holds them.
//
// The address is #/lab?scene=raft&seed=1&faults=...&step=..., followed by the scene's settings.
// The server computes the whole run for it, and lab-player.js shows any moment of that run.

import { ask } from "./api.js";
import { html, redraw } from "./lab-dom.js";
import { Player } from "./lab-player.js";
import { Run } from "./lab-run.js";

const KEYS = "Space plays · ← → step · ↑ ↓ follow the story · Home rewinds";

/** The page that is shown, which the keyboard controls. @type {?Page} */
let current = null;

/** @param {URLSearchParams} query */
export default function lab(query) {
  const hadFocus = Boolean(document.activeElement?.closest(".lab nav"));
  current = new Page(query);
  current.open(hadFocus);
  return current.element;
}

class Page {
  /** @param {URLSearchParams} query */
  constructor(query) {
    this.firstStep = query.get("step") ?? "0";
    query.delete("step");
    this.query = query;
    /** Counts requests, so that a late answer to an earlier one is ignored. */
    this.requests = 0;
    this.player = new Player((faults, time) => this.setFaults(faults, time), () => this.remember());
    this.nav = html("nav", { "aria-label": "Scenes" });
    this.head = html("div", { class: "head" });
    this.problem = html("p", { class: "error", role: "alert", hidden: true });
    this.main = html("div", { class: "scene" }, this.head, this.problem);
    this.element = html("div", { class: "lab" }, this.nav, this.main);
  }

  async open(focusNav) {
    try {
      this.scenes = await ask("/v1/lab/scenes");
    } catch (error) {
      return this.complain(error.message);
    }
    this.scene = this.scenes.find(({ id }) => id === (this.query.get("scene") ?? this.scenes[0].id));
    this.drawNav();
    if (focusNav) this.nav.querySelector("[aria-current]")?.focus();
    if (!(await this.load(this.query))) return;
    this.main.append(this.player.element);
    const isNumber = /^\d+$/.test(this.firstStep);
    this.player.goTo(isNumber ? Number(this.firstStep) : 0);
    if (!isNumber) this.complain(`the step is "${this.firstStep}"; use a number`);
  }

  /** Fetches the run for `query`. If it is refused, the run that is shown stays. */
  async load(query) {
    const request = ++this.requests;
    const answer = await ask(`/v1/lab/run?${query}`).catch((error) => error);
    if (request !== this.requests) return false;
    if (answer instanceof Error) {
      this.complain(answer.message);
    } else {
      this.query = query;
      this.problem.hidden = true;
      this.player.load(new Run(answer));
    }
    if (this.player.run) this.drawHead();
    return !(answer instanceof Error);
  }

  complain(message) {
    this.problem.textContent = `The lab cannot show this: ${message}.`;
    this.problem.hidden = false;
  }

  async setFaults(faults, time) {
    const query = new URLSearchParams(this.query);
    if (faults === null) query.delete("faults");
    else query.set("faults", faults.join(","));
    if (!(await this.load(query))) return;
    this.player.showTime(time, true);
    this.remember();
  }

  async change(name, value) {
    const query = new URLSearchParams(this.query);
    query.set(name, value);
    // Another setting can mean other nodes, so the scene returns to its own faults.
    if (name !== "seed") query.delete("faults");
    if (await this.load(query)) this.player.goTo(0);
  }

  /** Puts what is shown into the address, at most a few times a second. */
  remember() {
    clearTimeout(this.timer);
    const before = location.hash;
    this.timer = setTimeout(() => {
      if (!this.element.isConnected || location.hash !== before) return;
      const shown = { scene: this.scene.id, seed: this.player.run.seed };
      const query = new URLSearchParams({ ...shown, ...Object.fromEntries(this.query) });
      if (this.player.step > 0) query.set("step", this.player.step);
      history.replaceState(null, "", `#/lab?${String(query).replaceAll("%2C", ",")}`);
    }, 120);
  }

  drawNav() {
    const link = (scene) => html("a",
      { href: `#/lab?scene=${scene.id}`, "aria-current": scene === this.scene && "page" }, scene.title);
    const groups = Map.groupBy(this.scenes, ({ group }) => group);
    redraw(this.nav,
      html("strong", {}, "Underpin lab"),
      [...groups].map(([group, scenes]) => [html("h2", {}, group), scenes.map(link)]),
      html("p", {}, KEYS.split(" · ").map((line) => html("span", {}, line))));
  }

  drawHead() {
    const { scene, player: { run } } = this;
    const onchange = (event) => this.change(event.target.dataset.key, event.target.value);
    const setting = ({ name, label, choices }, at) => html("label", {}, label,
      html("select", { "data-key": name, onchange },
        choices.map((choice) => html("option", { selected: choice === run.choices[at] }, choice))));
    const source = (kind, label, text) =>
      text && html("span", { class: kind }, html("b", {}, label), withCode(text));
    redraw(this.head,
      html("h1", {}, scene.title),
      html("div", { class: "settings" }, scene.settings.map(setting),
        html("label", {}, "Seed",
          html("input", { type: "number", min: 0, value: run.seed, "data-key": "seed", onchange }))),
      html("p", { class: "summary" }, scene.summary, " ", html("em", {}, "Try this: ", scene.hint)),
      html("p", { class: "sources" },
        source("good", "Shipped code", scene.shipped), source("warn", "Model", scene.model)));
  }
}

/** Text in which `this` is code. */
const withCode = (text) => text.split("`").map((part, at) => (at % 2 ? html("code", {}, part) : part));

addEventListener("keydown", (event) => {
  const player = current?.player;
  if (!player?.element.isConnected || event.ctrlKey || event.altKey || event.metaKey) return;
  // Fields need all of these keys. The lab's own buttons leave the space bar to the player, and take Enter.
  if (event.target.closest(event.key === " " ? "input, select, button:not(.lab *)" : "input, select")) return;
  const action = {
    " ": () => player.toggle(),
    ArrowRight: () => player.goTo(player.step + 1),
    ArrowLeft: () => player.goTo(player.step - 1),
    ArrowDown: () => player.skip(1),
    ArrowUp: () => player.skip(-1),
    Home: () => player.goTo(0),
    End: () => player.goTo(Infinity),
  }[event.key];
  if (!action) return;
  event.preventDefault();
  action();
});

// Firefox presses a button when the space bar is released.
addEventListener("keyup", (event) => event.key === " " && event.target.matches(".lab button") && event.preventDefault());
