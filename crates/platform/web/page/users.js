// Users, their rules, keys and quotas, and what this node refused them.

import { CHANGED, button, checked, form, redis as plan } from "./action.js";
import { accessKeys, quotas } from "./access.js";
import * as api from "./api.js";
import { bytesOf, h, label, line } from "./dom.js";
import { grants, revocation } from "./grants.js";
import { view } from "./view.js";
import { address, heading, listing, note, paged, tabs } from "./widgets.js";

const REFUSALS = 50;

const PARTS = { "": "Users", keys: "Access keys", quotas: "Quotas" };

export default function users(query) {
  const part = query.get("part") ?? "";
  return h("div", {}, heading("Users"), tabs("Users", PARTS, part, (part) => address("users", { part })),
    part === "keys" ? accessKeys() : part === "quotas" ? quotas() : query.has("user") ? account(query.get("user")) : accounts());
}

const RULES = "Rules are those of ACL SETUSER: ~app:* for keys, %L~jobs* for locks, %I~ for IDs, %T~/app* for the tree, " +
  "%S~topics:read:orders for a service, &news for channels, and +@read or -del for commands.";

const passwordField = (given) => h("input", { type: "password", autocomplete: "new-password", ...given });
const exists = async (name) => (await api.redis(["ACL", "GETUSER", name])) !== null;

/** A plan that adds rules to a user, and replaces its password if one is given. */
function setUser(name, rules, password = "") {
  const withPassword = (secret) => plan(["ACL", "SETUSER", name, ...rules, ...(password ? ["resetpass", `>${secret}`] : [])]);
  // The command line is there for everybody who looks at the screen.
  return { cli: withPassword("PASSWORD").cli, run: withPassword(password).run };
}

function accounts() {
  return view(async (again) => {
    const names = await api.redis(["ACL", "USERS"]);
    const found = await api.each(names.map((user) => ["ACL", "GETUSER", user]));
    const refused = found.find((user) => user?.error);
    if (refused) throw new Error(refused.error);
    const all = names.flatMap((name, at) => (found[at] ? [{ name, user: api.named(found[at]) }] : []));
    return [
      listing(["user", "state", "rules", ""], all, { noun: "user", text: (it) => line(it.name), row: (it) => row(it.name, it.user, again) }),
      h("h2", {}, "New user"), maker(again), note(RULES), h("h2", {}, "Refused by this node"), view(refusals),
    ];
  });
}

function maker(then) {
  const [name, password, given] = [h("input", { required: true, autocomplete: "off", autocapitalize: "off" }), passwordField({ required: true }), grants()];
  const none = h("input", { type: "checkbox", onchange: () => Object.assign(password, { disabled: none.checked, value: "" }) });
  const without = h("label", { class: "check" }, none, "None: only access keys, tokens or certificates");
  const create = () => checked(setUser(name.value, ["on", ...given.rules], password.value), async () => !(await exists(name.value)),
    `The user ${line(name.value)} exists, and was left as it is. To change it, use Change in its row.`);
  return form("Create", [label("Name", name), label("Password", [password, without]), given.nodes], create, { then });
}

/** One user, whose rights and password can be changed. */
const account = (name) => view(async (then) => {
  const found = await api.redis(["ACL", "GETUSER", name]);
  if (!found) return note(`There is no user ${line(name)}.`);
  const [user, given, password] = [api.named(found), grants(), passwordField({ required: true })];
  // It tells a password manager whose password this is.
  const owner = h("input", { hidden: true, autocomplete: "username", value: name });
  // ACL SETUSER would create a user who has been deleted meanwhile.
  const change = (rules, secret) => checked(setUser(name, rules, secret), () => exists(name), `There is no user ${line(name)}.`);
  const revoke = () => checked(setUser(name, revocation(new TextDecoder().decode(bytesOf(user.keys)).split(" "))),
    async () => JSON.stringify(await api.redis(["ACL", "GETUSER", name])) === JSON.stringify(found), CHANGED);
  const replaced = async () => {
    // A new password ends its user's sessions.
    if (name === api.user() && api.hasSession()) await api.login(name, password.value);
    return then();
  };
  return [
    h("h2", {}, `Rights of ${line(name)}`), h("pre", { id: "rules" }, rulesOf(user)),
    form("Add", given.nodes, () => change(given.rules), { then }), note(RULES),
    isOther(name) && button("Remove all rights", revoke, { confirm: `Take all rights from ${line(name)}, also those in services?`, then }),
    h("h2", {}, "Password"),
    form("Replace", [owner, label("New password", password)], () => change([], password.value),
      { confirm: `Replace the password of ${line(name)}? The old one stops working.`, then: replaced }),
  ];
});

/** One click should not lock out the last who can let others in. */
const isOther = (name) => name !== (api.user() ?? "default");

function rulesOf(user) {
  const text = (rules) => [rules.keys, rules.channels, rules.commands].filter((it) => it).map(line).join(" ");
  return [text(user), ...user.selectors.map((it) => `(${text(api.named(it))})`)].join("\n");
}

function row(name, user, again) {
  const [on, other] = [user.flags.includes("on"), isOther(name)];
  const turn = on ? "Turn off" : "Turn on";
  return [
    { data: name },
    `${on ? "on" : "off"}${user.flags.includes("nopass") ? ", needs no password" : user.passwords.length === 0 ? ", has no password" : ""}`,
    { data: rulesOf(user) },
    h("div", { class: "row" },
      typeof name === "string" && h("a", { href: address("users", { user: name }), "aria-label": `Change ${line(name)}` }, "Change"),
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
