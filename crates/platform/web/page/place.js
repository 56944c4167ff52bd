// What outlasts a reload and a step back: how far the view is scrolled, and what views keep in this tab.

const scroller = document.getElementById("scroll");
/** Where to scroll once the view has grown long enough, or null. */
let wanted = null;

/** A value that lasts until the tab is closed or its user logs out. */
export const kept = (name) => JSON.parse(sessionStorage.getItem(`underpin-view-${name}`));

/** Returns whether the browser has had room for the value. */
export function keep(name, value) {
  try {
    sessionStorage.setItem(`underpin-view-${name}`, JSON.stringify(value));
    return true;
  } catch {
    // The value is larger than the browser allows. An older one must not take its place.
    sessionStorage.removeItem(`underpin-view-${name}`);
    return false;
  }
}

/** Scrolls to where this entry of the history was left. Another view begins at its top. */
export function scrollBack(isAnotherView) {
  wanted = history.state?.scrollTop ?? (isAnotherView ? 0 : null);
  approach();
}

function approach() {
  if (wanted === null) return;
  scroller.scrollTop = wanted;
  if (scroller.scrollTop >= wanted - 1) wanted = null;
}

new ResizeObserver(approach).observe(document.getElementById("page"));
for (const type of ["wheel", "pointerdown", "keydown"]) addEventListener(type, () => (wanted = null));
scroller.addEventListener("scrollend", () => wanted === null && history.replaceState({ scrollTop: scroller.scrollTop }, ""));
