// The access keys and the quotas of users.

import { button, form, quoted } from "./action.js";
import * as api from "./api.js";
import { bytesOf, h, label, line } from "./dom.js";
import { size } from "./format.js";
import { view } from "./view.js";
import { listing, note } from "./widgets.js";

/** Each limit's rule, its flag in `underpin user quota`, its label, and the unit that the flag needs. */
const LIMITS = [
  ["maxconnections", "--connections", "Connections"],
  ["maxrequests", "--requests", "Requests a second"],
  ["maxbytes", "--bytes", "Bytes a second"],
  ["maxstatementms", "--statement-time", "Milliseconds a statement", "ms"],
];

/** A user's name and the words of its own rules, from its line. Selectors, which are in parentheses, come last. */
function parsed(word) {
  const [, name, ...rules] = new TextDecoder().decode(bytesOf(word)).split(" (")[0].split(" ");
  return { name, rules };
}

/** ACL LIST leaves the access keys out. */
async function usersWithKeys() {
  return new TextDecoder().decode(bytesOf(await api.redis(["UNDERPIN.USERS"]) ?? "")).split("\n").map(parsed);
}

/** Changes a user. ACL SETUSER alone would create one whose name is mistyped. */
async function change(name, rules) {
  if (!(await api.redis(["ACL", "GETUSER", name]))) throw new Error(`There is no user ${line(name)}.`);
  await api.redis(["ACL", "SETUSER", name, ...rules]);
}

const userField = () => h("input", { required: true, autocomplete: "off", autocapitalize: "off" });
const draw = (length) => Array.from(crypto.getRandomValues(new Uint8Array(length)), (byte) => "abcdefghijklmnopqrstuvwxyz234567"[byte % 32]).join("");

export function accessKeys() {
  const list = view(async (again) => {
    const keys = (await usersWithKeys()).flatMap(({ name, rules }) =>
      rules.filter((rule) => rule.startsWith("accesskey:")).map((rule) => ({ name, id: rule.split(":")[1] })));
    const row = ({ name, id }) => {
      const remove = () => ({ cli: `underpin user key delete ${quoted(id)}`, run: () => change(name, [`noaccesskey:${id}`]) });
      const confirm = `Delete the access key ${id}? Its clients and the links that were signed with it stop working.`;
      return [{ data: id }, { data: name }, button("Delete", remove, { label: `Delete ${id}`, confirm, then: again })];
    };
    return listing(["access key", "user", ""], keys, { noun: "access key", text: (it) => `${it.id} ${it.name}`, row });
  });
  const [user, created] = [userField(), h("div", { role: "status" })];
  const create = () => ({
    cli: `underpin user key create -- ${quoted(user.value)}`,
    run: async () => {
      const [id, secret] = [`UP${draw(18).toUpperCase()}`, draw(40)];
      await change(user.value, [`accesskey:${id}:${secret}`]);
      created.replaceChildren(h("p", {}, "Copy the secret now. The page does not show it again."),
        h("pre", {}, `AWS_ACCESS_KEY_ID=${id}\nAWS_SECRET_ACCESS_KEY=${secret}`));
    },
  });
  return [note("With an access key, an S3 or RocketMQ client acts as the key's user."), list,
    h("h2", {}, "New access key"), form("Create", [label("User", user)], create, { then: list.again }), created];
}

export function quotas() {
  const [user, fields] = [userField(), LIMITS.map(() => h("input", { type: "number", min: 0, placeholder: "unchanged" }))];
  const list = view(async () => {
    const limit = (rules, name) => Number(rules.find((rule) => rule.startsWith(`${name}:`))?.split(":")[1]) || null;
    const users = (await api.redis(["ACL", "LIST"])).map(parsed).map(({ name, rules }) => ({ name, limits: LIMITS.map(([rule]) => limit(rules, rule)) }));
    const row = ({ name, limits: [connections, requests, bytes, ms] }) =>
      [{ data: name }, connections?.toLocaleString("en"), requests?.toLocaleString("en"), bytes && size(bytes), ms?.toLocaleString("en")];
    return listing(["user", "connections", "requests a second", "bytes a second", "milliseconds a statement"], users.filter((it) => it.limits.some(Boolean)),
      { noun: "quota", text: (it) => it.name, row });
  });
  const save = () => {
    const given = LIMITS.map(([rule, flag, , unit = ""], at) => ({ rule, flag, unit, value: fields[at].value })).filter((it) => it.value !== "");
    return {
      cli: `underpin user quota ${given.map((it) => `${it.flag} ${quoted(it.value + it.unit)} `).join("")}-- ${quoted(user.value)}`,
      run: () => change(user.value, given.map((it) => `${it.rule}:${it.value}`)),
    };
  };
  return [note("A quota holds on each node, over all protocols together. The quotas of topics and of S3 buckets are on their own pages."),
    list, h("h2", {}, "Set a quota"),
    form("Save", [label("User", user), LIMITS.map(([, , name], at) => label(name, fields[at]))], save, { then: list.again }),
    note("0 removes a limit.")];
}
