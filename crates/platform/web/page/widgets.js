// Pieces that many views are made of: addresses, headings, tabs, figures and long lists.

import { h, table } from "./dom.js";
import { counted } from "./format.js";

/** Rows of a list that are shown at a time. */
const ROWS = 50;
/** The same for a table without a filter. */
const PAGED_ROWS = 100;

/** The address of a view. Parameters without a value are left out. */
export function address(name, parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, value]) => (value ?? "") !== "")));
  return `#/${name}${query && "?"}${query}`;
}

const place = () => /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash).slice(1);

/** The name of the view that the address bar asks for, and its parameters. */
export const current = () => [place()[0], new URLSearchParams(place()[1])];

/** The address of the current view with some parameters changed. */
export const here = (changed) => address(current()[0], { ...Object.fromEntries(current()[1]), ...changed });

/** Puts parameters into the address bar without drawing the view again. */
export const remember = (changed) => history.replaceState(history.state, "", here(changed));

/** Shows an address, also if it is the current one. */
export function go(target) {
  if (target === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = target;
}

/** A view's title, with its buttons at the side. */
export const heading = (title, ...actions) =>
  h("div", { class: "heading" }, h("h1", {}, title), h("div", { class: "row" }, actions));

export const note = (...text) => h("p", { class: "faint" }, text);

/** Links between the parts of a view. `titles` maps each value to its text, and `href` to its address. */
export const tabs = (name, titles, chosen, href, kind = "tabs") => h("nav", { class: kind, "aria-label": name },
  Object.entries(titles).map(([value, title]) => h("a", { href: href(value), "aria-current": value === chosen && "page" }, title)));

/** A choice of the values in `titles`, which maps each to its text. */
export const choice = (titles, chosen, attributes = {}) => h("select", attributes,
  Object.entries(titles).map(([value, title]) => h("option", { value, selected: value === chosen }, title)));

/** Figures with their names. */
export const facts = (pairs, kind = "facts") => h("dl", { class: kind },
  pairs.filter(Boolean).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))));

/** A state in a color; `tone` is good, poor, bad or faint. */
export const badge = (text, tone) => h("span", { class: `badge ${tone}` }, text);

/** Calls `refresh` now, and then after each pause of `pauseMs()` for as long as `node` is on the page. */
export async function every(node, pauseMs, refresh) {
  do {
    if (!document.hidden) await refresh();
    await new Promise((wake) => setTimeout(wake, pauseMs()));
  } while (node.isConnected);
}

/** A table that may be long, a page at a time. The address keeps the page under `key`, unless that is null. */
export function paged(heads, rows, key = `${heads[0]}-page`) {
  if (rows.length <= PAGED_ROWS) return table(heads, rows);
  const [body, said] = [h("div"), h("span", { class: "faint", role: "status" })];
  let page = (key && Math.floor(Number(current()[1].get(key)))) || 1;
  const draw = () => {
    page = Math.max(1, Math.min(page, Math.ceil(rows.length / PAGED_ROWS)));
    const from = (page - 1) * PAGED_ROWS;
    body.replaceChildren(table(heads, rows.slice(from, from + PAGED_ROWS)));
    said.textContent = `${from + 1} to ${Math.min(from + PAGED_ROWS, rows.length)} of ${rows.length}`;
  };
  const turn = (by) => {
    page += by;
    draw();
    if (key) remember({ [key]: page > 1 ? page : null });
  };
  draw();
  const button = (name, by) => h("button", { type: "button", onclick: () => turn(by) }, name);
  return h("div", {}, h("div", { class: "row" }, button("Previous page", -1), button("Next page", 1), said), body);
}

/**
 * A table with a filter and pages, both of which are kept in the address. Only the rows of the
 * current page are made, so the list may be long.
 *
 * `noun` names one item, `text(item)` is what the filter searches, and `row(item)` gives the cells.
 * `shown(items)` is told of each page. `key` tells several lists of one view apart.
 */
export function listing(heads, items, { noun, text, row, shown, key = "" }) {
  if (items.length === 0) return note(`There are no ${noun}s to show.`);
  const [filterKey, pageKey, query] = [`${key}filter`, `${key}page`, current()[1]];
  const texts = items.map((item) => text(item).toLowerCase());
  const filter = h("input", { type: "search", placeholder: `Filter ${noun}s`, "aria-label": `Filter ${noun}s`, value: query.get(filterKey) });
  const [body, said] = [h("div"), h("span", { class: "faint", role: "status" })];
  let page = Math.floor(Number(query.get(pageKey))) || 1;
  const draw = () => {
    const wanted = filter.value.toLowerCase();
    const found = items.filter((_, at) => texts[at].includes(wanted));
    const pages = Math.ceil(found.length / ROWS);
    page = Math.max(1, Math.min(page, pages));
    const visible = found.slice((page - 1) * ROWS, page * ROWS);
    body.replaceChildren(visible.length > 0 ? table(heads, visible.map(row)) : "");
    said.textContent = `${counted(found.length, noun)}${pages > 1 ? `, page ${page} of ${pages}` : ""}`;
    turners.forEach((button) => (button.hidden = pages <= 1));
    shown?.(visible);
  };
  const turn = (to) => {
    page = to;
    draw();
    remember({ [filterKey]: filter.value, [pageKey]: page > 1 ? page : null });
  };
  const turners = [["Previous page", -1], ["Next page", 1]]
    .map(([name, by]) => h("button", { type: "button", onclick: () => turn(page + by) }, name));
  filter.addEventListener("input", () => turn(1));
  draw();
  return h("div", {}, h("div", { class: "row" }, filter, turners, said), body);
}
