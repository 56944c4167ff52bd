// Actions, and the line at the foot of the page that says how each is done from a shell.
//
// An action is a plan: { cli, run }. Its command line is shown when its button has the focus or is
// pointed at, and stays there with the outcome after it ran. What deletes something asks before.

import * as api from "./api.js";
import { bytesOf, h, shown } from "./dom.js";

const part = (id) => document.getElementById(id);

/** Where clients connect, as far as the status says. */
export const where = { redis: "127.0.0.1:6379", tree: null };

/** A word as a shell reads it (bash, zsh). */
export function quoted(word) {
  if (word?.base64 === undefined) {
    const text = String(word);
    if (/^[\w@%+=:,./-]+$/.test(text)) return text;
    if (!/[\p{Cc}\p{Cf}\u2028\u2029]/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  }
  const byte = (it) =>
    it >= 32 && it < 127 && it !== 39 && it !== 92 ? String.fromCharCode(it) : `\\x${it.toString(16).padStart(2, "0")}`;
  return `$'${Array.from(bytesOf(word), byte).join("")}'`;
}

/** One of Redis' commands as a plan. */
export function redis(words, db = 0) {
  const [host, port] = [where.redis.replace(/:\d+$/, ""), /\d+$/.exec(where.redis)?.[0] ?? "6379"];
  const at = [
    host === "127.0.0.1" ? "" : ` -h ${host}`, port === "6379" ? "" : ` -p ${port}`,
    (api.user() ?? "default") === "default" ? "" : ` --user ${quoted(api.user())}`,
    api.user() === null ? "" : " --askpass", `${db}` === "0" ? "" : ` -n ${quoted(db)}`,
  ];
  const run = async () => {
    // A bucket may be gone since it was shown, or forbidden: then SELECT says which, and nothing is sent.
    if (`${db}` !== "0") await api.redis(["SELECT", db]);
    return api.redis(words, db, true);
  };
  return { cli: `redis-cli${at.join("")} ${words.map(quoted).join(" ")}`, run };
}

/** A change of the coordination tree as a plan. */
export function tree(what, words) {
  const at = where.tree === null ? "" : ` --zookeeper ${where.tree}`;
  return { cli: `underpin tree ${words.map(quoted).join(" ")}${at}`, run: () => api.tree(what) };
}

/** A plan that fails with `why`, unless `holds` is true just before it runs. */
export function checked({ cli, run }, holds, why) {
  return { cli, run: async () => ((await holds()) ? run() : Promise.reject(new Error(why))) };
}

export const CHANGED = "it has changed since it was shown; reload the page";

/** Shows a command line. */
export function show(cli, result = "", bad = false) {
  part("command").hidden = false;
  part("command-text").textContent = cli;
  part("command-result").textContent = result;
  part("command-result").className = bad ? "bad" : "good";
}

const preview = (plan) => () => {
  try {
    show(plan().cli);
  } catch (error) {
    show("", error.message, true);
  }
};

/** Carries a plan out. `confirm` is a question, or a function that resolves to one. `subject` is shown below it. */
async function carryOut(plan, { confirm, subject, then }) {
  let cli = "";
  try {
    const made = plan();
    cli = made.cli;
    if (confirm && !(await agreed(typeof confirm === "function" ? await confirm() : confirm, cli, subject))) return;
    const answer = await made.run();
    await then?.(answer);
    show(cli, "done");
  } catch (error) {
    show(cli, error.message, true);
  }
}

/** Carries a button's plan out, unless it is under way. A button that is `disabled` would lose the focus. */
async function press(node, plan, options) {
  if (node.hasAttribute("aria-disabled")) return;
  node.setAttribute("aria-disabled", "true");
  await carryOut(plan, options);
  node.removeAttribute("aria-disabled");
}

/** Asks before something is gone. `subject` is that thing's own text, such as a statement. */
export function agreed(question, cli, subject = null) {
  const dialog = h("dialog", {},
    h("form", { method: "dialog" }, h("div", {},
      h("p", {}, question), subject ? h("pre", { class: "subject" }, shown(subject)) : null, h("pre", {}, cli),
      h("div", { class: "row" },
        h("button", { value: "yes", class: "danger" }, "Yes"),
        h("button", { value: "no", autofocus: true }, "No")))));
  const focused = document.activeElement;
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((answer) => dialog.addEventListener("close", () => {
    dialog.remove();
    // Chromium gives a field its focus back, but not its caret.
    focused.blur();
    focused.focus({ preventScroll: true });
    answer(dialog.returnValue === "yes");
  }));
}

/** A button for a plan, made again whenever it is looked at. */
export function button(name, plan, options = {}) {
  const node = h("button", {
    type: "button", class: options.confirm ? "danger" : "", "aria-label": options.label,
    onfocus: preview(plan), onpointerenter: preview(plan),
  }, name);
  node.addEventListener("click", () => press(node, plan, options));
  return node;
}

/** A form for a plan: fields, and a button that does it. Its edits outlast a `redraw` until they are saved. */
export function form(name, fields, plan, { then, ...options } = {}) {
  const submit = h("button", { class: "main" }, name);
  const node = h("form", { oninput: preview(plan), "data-name": name }, fields, submit);
  node.addEventListener("input", () => node.setAttribute("data-edited", ""));
  const saved = (answer) => {
    node.removeAttribute("data-edited");
    return then?.(answer);
  };
  submit.addEventListener("focus", preview(plan));
  node.addEventListener("submit", (event) => {
    event.preventDefault();
    press(submit, plan, { ...options, then: saved });
  });
  return node;
}

part("command-copy").addEventListener("click", async () => {
  const text = part("command-text").textContent;
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Without TLS, browsers let pages copy what is selected only.
    getSelection().selectAllChildren(part("command-text"));
    document.execCommand("copy");
  }
  part("command-result").textContent = "copied";
});
