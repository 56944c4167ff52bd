// Any of Redis' commands, written as in redis-cli.
//
// Each request is a connection of its own. So the page keeps the database of SELECT, and collects the commands
// after MULTI until EXEC sends them together. It refuses the other commands that would change their connection.

import { agreed, quoted, redis as plan, show } from "./action.js";
import * as api from "./api.js";
import { chooser } from "./buckets.js";
import { h, label, line, shown, wordOf } from "./dom.js";
import { note, remember } from "./widgets.js";

/** The beginnings of the commands whose effect would end with their request. */
const OF_A_CONNECTION = [
  "watch", "unwatch", "auth", "hello", "reset", "quit", "monitor", "readonly", "readwrite", "asking", "wait", "waitaof",
  "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe",
  "client setname", "client setinfo", "client reply", "client tracking", "client caching", "client no-evict", "client no-touch",
  "underpin.consistency", "underpin.quorum", "underpin.token", "underpin.guard", "underpin.trace on", "underpin.trace off",
  "underpin.trace next", "underpin.bucket select", "underpin.bucket system select",
];
/** The beginnings of the commands that delete everything of something, each with its question. */
const SWEEPING = {
  "flushall": () => "Delete all keys of all databases?",
  "flushdb": (db) => `Delete all keys of ${/^\d+$/.test(db) ? "database" : "the bucket"} ${db}?`,
  "function flush": () => "Delete all libraries of functions?",
  "underpin.bucket drop": () => "Drop this bucket with all its keys?",
  "underpin.bucket system drop": () => "Drop this bucket with all that its service has stored?",
};

const begins = (words, beginning) => beginning.split(" ").every((word, at) => word === line(words[at] ?? "").toLowerCase());

/** What was typed, newest last. */
const typed = [];

export default function console_(query) {
  const answers = h("div", { id: "answers", role: "log", tabindex: "0", hidden: true });
  const input = h("input", { type: "search", class: "mono", spellcheck: "false", autocapitalize: "off", placeholder: "HGETALL user:7", required: true });
  const db = chooser(query.get("db") ?? "0");
  db.addEventListener("change", () => remember({ db: db.value }));
  const connection = new Connection(db);
  let place = typed.length;
  const form = h("form", {}, label("Command", input, "wide"), label("Bucket", db), h("button", { class: "main" }, "Run"));
  input.addEventListener("keydown", (event) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    place = Math.min(Math.max(place + step, 0), typed.length);
    input.value = typed[place] ?? "";
  });
  const print = (text, kind) => {
    answers.hidden = false;
    answers.append(h("pre", { class: kind }, text));
    answers.scrollTop = answers.scrollHeight;
  };
  const run = async (text) => {
    print(`${connection.prompt()} ${text}`, "faint");
    await connection.run(text).then((answer) => print(told(answer)), (error) => print(error.message, "bad"));
  };
  // A command waits for the one before it, which may be a SELECT.
  let last = Promise.resolve();
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const text = input.value;
    if (typed.at(-1) !== text) typed.push(text);
    place = typed.length;
    input.value = "";
    last = last.then(() => run(text));
  });
  return h("div", {}, h("h1", {}, "Redis console"), answers, form,
    note('Put an argument with spaces in quotes, and write a byte as "\\xff". SELECT and MULTI work. ',
      "Other commands that need a lasting connection, such as WATCH and SUBSCRIBE, work only in a Redis client."));
}

/** What a connection would remember: its database, which the choice `db` shows, and its transaction. */
class Connection {
  /** The commands since MULTI, or null. As in Redis, one that `isRefused` fails the whole transaction. */
  queued = null;
  isRefused = false;

  constructor(db) {
    this.db = db;
  }

  prompt() {
    return `${this.db.value === "0" ? "" : `[${this.db.selectedOptions[0].text}]`}${this.queued ? "(TX)" : ""}>`;
  }

  async run(text) {
    try {
      return await this.#run(split(text));
    } catch (error) {
      this.isRefused = true;
      throw error;
    }
  }

  async #run(words) {
    const refused = [...OF_A_CONNECTION, ...(this.queued ? ["select", "multi"] : [])].find((it) => begins(words, it));
    if (refused) throw new Error(`${refused.toUpperCase()} was not sent: it does not work ${this.queued ? "after MULTI " : ""}on this page. Use a Redis client.`);
    const made = plan(words, this.db.value);
    const question = Object.entries(SWEEPING).find(([it]) => begins(words, it))?.[1](this.db.selectedOptions[0].text);
    if (question && !(await agreed(`${question} This cannot be undone.`, made.cli))) throw new Error("The command was not sent.");
    if (this.queued) return this.#continue(words);
    show(made.cli);
    const answer = await made.run();
    if (begins(words, "multi")) this.#setQueued([]);
    if (begins(words, "select")) this.#select(String(words[1]));
    return answer;
  }

  async #continue(words) {
    const { queued, isRefused } = this;
    if (!begins(words, "exec") && !begins(words, "discard")) {
      queued.push(words);
      return "QUEUED";
    }
    this.#setQueued(null);
    if (begins(words, "discard")) return "OK";
    if (isRefused) throw new Error("EXECABORT Transaction discarded because of previous errors.");
    const answers = await api.together([["MULTI"], ...queued, ["EXEC"]], this.db.value);
    const errors = answers.filter((it) => it?.error).map((it) => it.error);
    if (errors.length > 0) throw new Error(errors.join("\n"));
    return answers.at(-1);
  }

  #setQueued(queued) {
    Object.assign(this, { queued, isRefused: false });
    this.db.disabled = queued !== null;
  }

  #select(name) {
    const option = [...this.db.options].find((it) => it.value === name || it.text === name) ?? this.db.appendChild(h("option", { value: name }, name));
    option.selected = true;
    if (this.db.isConnected) remember({ db: option.value });
  }
}

/** Words as redis-cli reads them. */
export function split(text) {
  const words = [];
  const word = /\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"']+))(?=\s|$)/suy;
  while (word.lastIndex < text.trimEnd().length) {
    const at = word.lastIndex;
    const found = word.exec(text);
    if (!found) throw new Error(`this can't be read, a quote may be missing: ${text.slice(at).trim()}`);
    if (found[1] !== undefined) words.push(read(found[1]));
    else words.push(found[2]?.replaceAll("\\'", "'") ?? found[3]);
  }
  return words;
}

function read(text) {
  const letters = { n: 10, r: 13, t: 9, b: 8, a: 7 };
  const bytes = [];
  for (const [, hex, letter, plain] of text.matchAll(/\\x([0-9a-f]{2})|\\(.)|([^\\]+)/gisu)) {
    if (hex) bytes.push(parseInt(hex, 16));
    else if (letter) bytes.push(...(letters[letter] ? [letters[letter]] : new TextEncoder().encode(letter)));
    else bytes.push(...new TextEncoder().encode(plain));
  }
  return wordOf(Uint8Array.from(bytes));
}

/** An answer as redis-cli shows it. */
function told(answer, before = "") {
  if (Array.isArray(answer)) {
    if (answer.length === 0) return "(empty array)";
    const width = `${answer.length}`.length;
    return answer.map((item, at) => {
      const head = `${`${at + 1}`.padStart(width)}) `;
      return (at ? before : "") + head + told(item, before + " ".repeat(head.length));
    }).join("\n");
  }
  if (answer === null) return "(nil)";
  if (typeof answer === "number") return `(integer) ${answer}`;
  if (answer.error !== undefined) return `(error) ${answer.error}`;
  return typeof answer === "string" ? shown(answer) : quoted(answer);
}
