// A piece of the page that shows what the cluster is asked for, or why it can't.

import { quoted } from "./action.js";
import * as api from "./api.js";
import { h } from "./dom.js";
import { every } from "./widgets.js";

/** A view of what changes by itself is drawn again after this pause. */
const LIVE_EVERY_MS = 2000;
/** A list of 10,000 items is drawn again after 20 seconds. */
const PAUSE_PER_ITEM_MS = 2;

/**
 * An element with what `draw(again, element)` comes to. Its `again()` draws it again; the newest call counts.
 * One that `isLive` does so by itself, unless some of its text is selected or the user was refused. If it
 * sets its `itemCount`, a long list is fetched less often.
 */
export function view(draw, { isLive = false } = {}) {
  const node = h("div", { class: "view", tabindex: "-1" }, h("p", { class: "faint" }, "Loading…"));
  let [newest, isRefused] = [0, false];
  node.again = async () => {
    const own = ++newest;
    isRefused = false;
    const drawn = await draw(node.again, node).catch((error) => {
      isRefused = api.isForbidden(error);
      return trouble(error);
    });
    if (own === newest) redraw(node, h("div", {}, drawn));
  };
  const isRead = () => getSelection().toString() !== "" && node.contains(getSelection().anchorNode);
  const pauseMs = () => Math.max(LIVE_EVERY_MS, PAUSE_PER_ITEM_MS * (node.itemCount ?? 0));
  if (isLive) every(node, pauseMs, () => isRefused || isRead() || node.again());
  else node.again();
  return node;
}

/** Replaces an element's content. Its unsaved edits stay, each in place of the new element with its `data-name`. */
export function redraw(node, content) {
  const focused = node.contains(document.activeElement) && document.activeElement;
  const find = (attribute, like) => [...content.querySelectorAll(`[${attribute}]`)].find((it) => it.getAttribute(attribute) === like.getAttribute(attribute));
  for (const edited of node.querySelectorAll("[data-edited]")) find("data-name", edited)?.replaceWith(edited);
  node.replaceChildren(content);
  if (!focused) return;
  // Whoever goes by keyboard goes on from here, and not from the top of the page.
  const same = focused.isConnected ? focused : find("aria-label", focused);
  (same ?? node).focus({ preventScroll: true });
  if (same?.type === "search") same.setSelectionRange(focused.selectionStart, focused.selectionEnd);
}

/** The button that draws a view again. */
export const lookAgain = (again) => h("button", { type: "button", onclick: () => again() }, "Refresh");

/** An error. A missing permission is no fault, so it is a plain note, with the command that gives it. */
export function trouble(error) {
  const command = /^NOPERM .* run the '([^']+)' command/.exec(error.message)?.[1];
  const grant = command && ["underpin", "user", "set", api.user() ?? "default", `+${command}`].map(quoted).join(" ");
  return h("div", { class: api.isForbidden(error) || error.status === 401 ? "refusal" : "problem is-bad" }, h("p", {}, error.message),
    grant && h("p", {}, "An administrator allows it with ", h("code", {}, grant)));
}
