// What the user may do and the cluster can do, so that the page offers nothing else.
// The server still checks every request.

import * as api from "./api.js";

/** The command without which a view or a route shows nothing. With letters, a rule of one of these kinds is needed too. */
const COMMANDS = {
  "": [["UNDERPIN.STATUS", "JSON"]],
  caches: [["UNDERPIN.STATUS", "JSON"]],
  shards: [["UNDERPIN.SHARD", "LIST"]],
  archive: [["UNDERPIN.BUCKET", "SYSTEM", "LIST"]],
  users: [["ACL", "USERS"]],
  buckets: [["UNDERPIN.BUCKET", "LIST"]],
  ids: [["ID.NAMES"]],
  slow: [["SLOWLOG", "GET"]],
  services: [["SCAN", 0, "MATCH", "balance:*"]],
  keys: [["TYPE", "key"], "R"],
  locks: [["LOCK.SCAN", 0], "L"],
  tree: [["UNDERPIN.TREE", "/"], "TV"],
  "/v1/ids/default": [["ID.NEXT", "default"]],
};
/** The service in which a view needs some right. Views that neither table has need only a login. */
const SERVICES = {
  sql: "sql", topics: "topics", messages: "topics", schemas: "schemas", files: "files", jobs: "jobs", transactions: "coordinator",
};
/** The views that need no data, and so work while the cluster serves no clients, as a standby does. */
const WITHOUT_DATA = ["", "requests", "shards", "users", "buckets", "caches", "console", "slow", "search", "route"];

/** The cluster's state: open, standby, promoting, opening or fenced. */
export let state = "open";
let metricsNeedLogin = true;
let [isAdministrator, rules, verdicts] = [false, [], {}];

export async function load() {
  const told = await api.ask("/v1/permissions", Object.values(COMMANDS).map(([command]) => command));
  [isAdministrator, rules, state, metricsNeedLogin] = [told.administrator, told.rules, told.state, told.metrics_need_login];
  verdicts = Object.fromEntries(Object.keys(COMMANDS).map((view, at) => [view, told.commands[at]]));
}

/** Whether a view works in the cluster's state. */
export const isServed = (view) => state === "open" || WITHOUT_DATA.includes(view);

/** Whether a route of the footer needs a login, and whether this user may then fetch it. */
export const needsLogin = (path) => (path === "/metrics" ? metricsNeedLogin : path.startsWith("/v1/"));
export const mayFetch = (path) => (path === "/metrics" ? mayIn("monitor", "metrics") : mayUse(path));

export function mayUse(view) {
  if (!isServed(view)) return false;
  if (view === "console") return patterns("RWLI").length > 0 || Object.values(verdicts).includes("allowed");
  if (view === "settings") return isAdministrator;
  if (view === "slow-requests") return mayUse("slow") || mayIn("sql", "process");
  if (Object.hasOwn(SERVICES, view)) return mayIn(SERVICES[view]);
  if (!Object.hasOwn(COMMANDS, view)) return true;
  const [, letters] = COMMANDS[view];
  return verdicts[view] === "allowed" || (verdicts[view] === "other keys" && patterns(letters ?? "").length > 0);
}

/** Whether the user may take some action in a service, or the given one. A role in SQL may bring any. */
export function mayIn(service, action = null) {
  const fits = (pattern, name) => pattern === name || (pattern.endsWith("*") && name.startsWith(pattern.slice(0, -1)));
  return isAdministrator || patterns("S").map((rule) => rule.split(":")).some(([first, second = "*"]) =>
    (fits(first, service) && (action === null || fits(second, action))) || (service === "sql" && first === "mysql" && second === "role"));
}

/** The patterns of the rules with one of these letters: "app:*" for R, if the user has %R~app:* or ~app:*. */
export const patterns = (letters) => rules.flatMap((rule) => {
  const [, own = rule === "~*" ? "RWLITV" : "RW", pattern] = /^(?:%(\w+))?~(.*)$/s.exec(rule) ?? [null, ""];
  return [...letters].some((letter) => own.includes(letter)) ? [pattern] : [];
});

/** One of those patterns, with which a view can begin. It is null if the user needs none. */
export const firstPattern = (letters) => (patterns(letters).includes("*") ? null : patterns(letters)[0] ?? null);
