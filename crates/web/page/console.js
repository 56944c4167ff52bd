// Any of Redis' commands, written as in redis-cli.

import { quoted, redis as plan, show } from "./action.js";
import { chooser } from "./buckets.js";
import { h, label, line, wordOf } from "./dom.js";

/** What was typed, newest last. */
const typed = [];

export default function console_() {
  const answers = h("div", { id: "answers", role: "log", tabindex: "0", hidden: true });
  const input = h("input", { type: "search", class: "mono", spellcheck: "false", autocapitalize: "off", placeholder: "HGETALL user:7", required: true });
  const db = chooser("0");
  let place = typed.length;
  const form = h("form", {}, label("Command", input, "wide"), label("Bucket", db), h("button", { class: "main" }, "Run"));
  input.addEventListener("keydown", (event) => {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    place = Math.min(Math.max(place + step, 0), typed.length);
    input.value = typed[place] ?? "";
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const text = input.value;
    let said;
    try {
      const words = split(text);
      const made = plan(words, db.value);
      show(made.cli);
      said = h("pre", {}, told(await made.run()));
    } catch (error) {
      said = h("pre", { class: "bad" }, error.message);
    }
    if (typed.at(-1) !== text) typed.push(text);
    place = typed.length;
    input.value = "";
    answers.hidden = false;
    answers.append(h("pre", { class: "faint" }, `> ${text}`), said);
    answers.scrollTop = answers.scrollHeight;
  });
  return h("div", {}, h("h1", {}, "Redis console"), answers, form,
    h("p", { class: "faint" }, "Put an argument with spaces in quotes, and write a byte as \"\\xff\". Commands that need a persistent connection, such as SUBSCRIBE, work only in a Redis client."));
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
  return typeof answer === "string" && !/\n/.test(answer) ? line(answer) : typeof answer === "string" ? answer : quoted(answer);
}
