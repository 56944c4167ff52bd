// A piece of the page that shows what the cluster is asked for, or why it can't.

import { quoted } from "./action.js";
import * as api from "./api.js";
import { h } from "./dom.js";

/** An element with what `draw(again)` comes to. Its `again()` draws it again; the newest call counts. */
export function view(draw) {
  const node = h("div", { class: "view", tabindex: "-1" }, h("p", { class: "faint" }, "Loading…"));
  let newest = 0;
  node.again = async () => {
    const own = ++newest;
    const drawn = await draw(node.again).catch(trouble);
    if (own !== newest) return;
    // Whoever goes by keyboard goes on from here, and not from the top of the page.
    const focused = node.contains(document.activeElement);
    node.replaceChildren(h("div", {}, drawn));
    if (focused) node.focus({ preventScroll: true });
  };
  node.again();
  return node;
}

/** The button that draws a view again. */
export const lookAgain = (again) => h("button", { type: "button", onclick: () => again() }, "Refresh");

/** An error; if it is a missing permission, with the command that gives it. */
export function trouble(error) {
  const command = /^NOPERM .* run the '([^']+)' command/.exec(error.message)?.[1];
  const grant = command && ["underpin", "user", "set", api.user() ?? "default", `+${command}`].map(quoted).join(" ");
  return h("div", { class: "problem is-bad" }, h("p", {}, error.message),
    grant && h("p", {}, "An administrator allows it with ", h("code", {}, grant)));
}
