// The sidebar: the links to all views, in groups.

import { h } from "./dom.js";

/** The page's own views have their titles here. A service's view is only placed, and brings its title. */
const GROUPS = {
  "Cluster": {
    "": "Overview", availability: null, requests: "Running requests", "slow-requests": "Slow requests",
    usage: "Sizes", shards: "Shards", archive: "Archive", users: "Users", settings: "Settings",
  },
  "Tables, topics, files": { sql: null, topics: null, messages: null, schemas: null, files: null },
  "Keys and locks": {
    keys: "Keys", buckets: "Key buckets", caches: "Caches", tree: "Coordination tree", locks: "Locks",
    ids: "IDs", console: "Redis console", slow: "Slow commands",
  },
  "More": { transactions: null, jobs: null, services: "Balanced services", rpc: null, lab: null },
};

const nav = document.querySelector("#sidebar nav");
const menu = document.getElementById("menu");
/** The server has put a link for each service into the sidebar. */
const served = new Map([...nav.children].map((link) => [link.hash.slice(2), link.textContent]));

/** The title of each view, by its name. */
export const titles = new Map();

/** Makes the links to those `views` that this node has. A view that no group names goes into the last. */
export function build(views) {
  const others = [...served].filter(([name]) => !Object.values(GROUPS).some((group) => name in group));
  const groups = { ...GROUPS, More: { ...GROUPS.More, ...Object.fromEntries(others) } };
  nav.replaceChildren(...Object.entries(groups).map(([group, members]) => {
    const names = Object.keys(members).filter((name) => name in views);
    names.forEach((name) => titles.set(name, members[name] ?? served.get(name)));
    return h("section", {}, h("h2", {}, group), names.map((name) => h("a", { href: `#/${name}`, hidden: true }, titles.get(name))));
  }));
}

/** Shows the links to those views whose names pass a test. */
export function offer(isOffered) {
  for (const link of nav.querySelectorAll("a")) link.hidden = !isOffered(link.hash.slice(2));
}

/** Marks the link of the view that is shown. */
export function mark(name) {
  for (const link of nav.querySelectorAll("a")) link.ariaCurrent = link.hash === `#/${name}` ? "page" : null;
  unfold(false);
}

/** On a narrow screen, the sidebar is hidden until its button is pressed. */
function unfold(isOpen) {
  menu.ariaExpanded = String(isOpen);
  document.body.classList.toggle("unfolded", isOpen);
}

menu.addEventListener("click", () => unfold(menu.ariaExpanded !== "true"));
nav.addEventListener("click", (event) => event.target.matches("a") && unfold(false));
addEventListener("keydown", (event) => event.key === "Escape" && unfold(false));
