// Users, their rules, keys and quotas, and what this node refused them.

import { button, form, redis as plan } from "./action.js";
import { accessKeys, quotas } from "./access.js";
import * as api from "./api.js";
import { split } from "./console.js";
import { h, label, line, paged } from "./dom.js";
import { view } from "./view.js";
import { address, heading, listing, tabs } from "./widgets.js";

const REFUSALS = 50;

const PARTS = { "": "Users", keys: "Access keys", quotas: "Quotas" };

export default function users(query) {
  const part = query.get("part") ?? "";
  return h("div", {}, heading("Users"), tabs("Users", PARTS, part, (part) => address("users", { part })),
    part === "keys" ? accessKeys() : part === "quotas" ? quotas() : accounts());
}

function accounts() {
  const name = h("input", { required: true, autocomplete: "off", autocapitalize: "off" });
  const password = h("input", { type: "password", autocomplete: "new-password" });
  const rules = h("input", { class: "mono", spellcheck: "false", autocapitalize: "off", placeholder: "~app:* +@read +set" });
  const change = (user) => {
    name.value = user;
    rules.focus();
  };
  let names = [];
  const list = view(async (again) => {
    names = await api.redis(["ACL", "USERS"]);
    const found = await api.each(names.map((user) => ["ACL", "GETUSER", user]));
    const refused = found.find((user) => user?.error);
    if (refused) throw new Error(refused.error);
    const all = names.flatMap((name, at) => (found[at] ? [{ name, user: api.named(found[at]) }] : []));
    return listing(["user", "state", "rules", ""], all, { noun: "user", text: (it) => line(it.name), row: (it) => row(it.name, it.user, change, again) });
  });
  const save = () => {
    const on = names.includes(name.value) ? [] : ["on"];
    const withPassword = (secret) =>
      plan(["ACL", "SETUSER", name.value, ...on, ...split(rules.value), ...(password.value ? ["resetpass", `>${secret}`] : [])]);
    // The command line is there for everybody who looks at the screen.
    return { cli: withPassword("PASSWORD").cli, run: withPassword(password.value).run };
  };
  const saved = async () => {
    // A new password ends its user's sessions.
    if (password.value && name.value === api.user() && api.hasSession()) await api.login(name.value, password.value);
    name.value = password.value = rules.value = "";
    return list.again();
  };
  return h("div", {}, list,
    h("h2", {}, "Create or change a user"),
    form("Save", [label("Name", name), label("New password", password), label("Rules", rules, "wide")], save, { then: saved }),
    h("p", { class: "faint" }, "Rules are added to those that the user has: ~app:* for keys, %L~jobs* for locks, %I~ for IDs, " +
      "%T~/app* for the tree, %S~topics:read:orders for a service, &news for channels, +@read or -del for commands. " +
      "resetkeys and -@all take them away."),
    h("h2", {}, "Refused by this node"), view(refusals));
}

function row(name, user, change, again) {
  const on = user.flags.includes("on");
  const text = (rules) => [rules.keys, rules.channels, rules.commands].filter((it) => it).map(line).join(" ");
  // One click should not lock out the last who can let others in.
  const other = name !== (api.user() ?? "default");
  const turn = on ? "Turn off" : "Turn on";
  return [
    { data: name },
    `${on ? "on" : "off"}${user.flags.includes("nopass") ? ", needs no password" : ""}`,
    { data: [text(user), ...user.selectors.map((it) => `(${text(api.named(it))})`)].join("\n") },
    h("div", { class: "row" },
      typeof name === "string" && h("button", { type: "button", "aria-label": `Change ${line(name)}`, onclick: () => change(name) }, "Change"),
      other && button(turn, () => plan(["ACL", "SETUSER", name, on ? "off" : "on"]), {
        label: `${turn} ${line(name)}`, confirm: on && `Turn ${line(name)} off? Nobody can log in by that name then.`, then: again,
      }),
      other && name !== "default" && button("Delete", () => plan(["ACL", "DELUSER", name]), {
        label: `Delete ${line(name)}`, confirm: `Delete the user ${line(name)}?`, then: again,
      })),
  ];
}

async function refusals() {
  const all = (await api.redis(["ACL", "LOG", REFUSALS])).map(api.named);
  if (all.length === 0) return h("p", { class: "faint" }, "Nothing was refused.");
  return paged(["last", "user", "for", "what", "times"], all.map((it) => [
    new Date(Date.now() - 1000 * Number(it["age-seconds"])).toLocaleString(), { data: it.username }, it.reason, { data: it.object }, it.count,
  ]));
}
