// Creates elements. Children that are strings become text, never markup.

/** @typedef {Record<string, string | number | boolean | null | undefined | Function>} Attributes */

/**
 * Sets attributes, and adds those that begin with "on" as listeners.
 * @template {Element} T
 * @param {T} element
 * @param {Attributes} attributes
 */
export function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === false || value === null || value === undefined) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : value);
  }
  return element;
}

function fill(element, attributes, children) {
  element.append(...children.flat(Infinity).filter((child) => child || child === 0));
  return set(element, attributes);
}

/** @type {(tag: string, attributes?: Attributes, ...children: any[]) => HTMLElement} */
export const html = (tag, attributes = {}, ...children) =>
  fill(document.createElement(tag), attributes, children);

/** @type {(tag: string, attributes?: Attributes, ...children: any[]) => SVGElement} */
export const svg = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/**
 * Replaces an element's children. If one of them had the focus, the new element with the same
 * `data-key` gets it, or else the container, so that the keyboard keeps its place.
 * @param {HTMLElement} container
 */
export function redraw(container, ...children) {
  const focused = container.contains(document.activeElement) ? document.activeElement : null;
  container.replaceChildren(...children.flat(Infinity).filter(Boolean));
  if (!focused) return;
  const keyed = [...container.querySelectorAll("[data-key]")];
  const same = keyed.find((element) => element.dataset.key === focused.dataset.key);
  (same ?? set(container, { tabindex: -1 })).focus({ preventScroll: true });
}
