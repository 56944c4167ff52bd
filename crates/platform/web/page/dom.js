// Making elements. Whatever comes from the cluster enters the page as text, here and nowhere else.

/** An element: h("a", { href: "#/" }, "home"). Names that begin with "on" are listeners. */
export function h(tag, given = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(given)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (value === true) node.setAttribute(name, "");
    else if (value !== false && value != null) node.setAttribute(name, value);
  }
  node.append(...children.flat(Infinity).filter((child) => child != null && child !== false));
  return node;
}

/** A table of cells; a cell is a text, an element, a number, { figure } for one as text, or { data } for what is stored. */
export function table(heads, rows) {
  const isFigure = (content) => typeof content === "number" || content?.figure !== undefined;
  const cell = (content, at) => {
    const [kind, inside] = content?.data !== undefined ? [/\n$/.test(content.data) ? "data ends-line" : "data", shown(content.data)]
      : isFigure(content) ? ["number", content.figure ?? content.toLocaleString("en")] : [null, content ?? "–"];
    return h("td", { class: kind, "data-head": heads[at] }, inside);
  };
  return h("div", { class: heads.length > 3 ? "table broad" : "table" }, h("table", {},
    h("thead", {}, h("tr", {}, heads.map((head, at) => h("th", { scope: "col", class: isFigure(rows[0]?.[at]) && "number" }, head)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, row.map(cell))))));
}

/** A field with its name. What belongs to the field besides stands below it. */
export function label(text, field, kind = "") {
  const [own, ...rest] = [field].flat();
  return h("div", { class: `field ${kind}` }, h("label", {}, text, own), rest);
}

// What would not be seen, or would turn the text around it about. Tabs and line ends show as what they are.
const HIDDEN = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]|\r(?!\n)/g;
/** Emoji and scripts such as Persian are spelled with joiners. After ASCII, one only hides a difference. */
const JOINABLE = /[^\p{ASCII}\p{Cf}\s]$/u;
const RIGHT_TO_LEFT = /[\p{Script=Arabic}\p{Script=Hebrew}]/u;

/** Stored bytes, as people read them: text, and \x.. for what is none. */
export function shown(word) {
  if (word == null) return "(nil)";
  if (word.base64 !== undefined) return escaped(bytesOf(word));
  if (word.error !== undefined) return word.error;
  const text = String(word);
  const marks = RIGHT_TO_LEFT.test(text) ? "\u061c\u200e\u200f" : "";
  const isSpelling = (it, at) => marks.includes(it) || ("\u200c\u200d".includes(it) && JOINABLE.test(text.slice(Math.max(0, at - 2), at)));
  return text.replace(HIDDEN, (it, at) => (isSpelling(it, at) ? it : `\\u{${it.codePointAt(0).toString(16)}}`));
}

/** The same on one line, for a name. */
export const line = (word) => shown(word).replace(/[\n\r\t]/g, (it) => escaped(bytesOf(it)));

export function bytesOf(word) {
  if (word?.base64 === undefined) return new TextEncoder().encode(String(word));
  return Uint8Array.from(atob(word.base64), (letter) => letter.charCodeAt(0));
}

/** Bytes as the server takes them: a text if they are UTF-8. */
export function wordOf(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")) };
  }
}

function escaped(bytes) {
  const one = (byte) =>
    byte === 92 ? "\\\\" : byte === 10 ? "\\n" : byte === 13 ? "\\r" : byte === 9 ? "\\t"
      : byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "\\x" + byte.toString(16).padStart(2, "0");
  return Array.from(bytes, one).join("");
}

function unescaped(text) {
  const letters = { n: 10, r: 13, t: 9, "\\": 92 };
  const out = [];
  for (let at = 0; at < text.length;) {
    const found = /^\\(?:x([0-9a-f]{2})|([nrt\\]))/i.exec(text.slice(at, at + 4));
    if (found) {
      out.push(found[1] ? parseInt(found[1], 16) : letters[found[2]]);
      at += found[0].length;
    } else if (text[at] === "\\") {
      throw new Error(`"${text.slice(at, at + 4)}": after \\ comes n, r, t, \\ or x and two digits`);
    } else {
      const letter = String.fromCodePoint(text.codePointAt(at));
      out.push(...new TextEncoder().encode(letter));
      at += letter.length;
    }
  }
  return wordOf(Uint8Array.from(out));
}

/**
 * A field for bytes. Those that a text field would change are written with escapes, but Windows' line ends
 * are put back. Unless it is `large`, Enter submits its form, and it grows to show each line that it has.
 */
export function field(word = "", { large = false, required = false } = {}) {
  const isWindows = typeof word === "string" && word.includes("\r\n") && !/\r(?!\n)|(?<!\r)\n/.test(word);
  const needs = word?.base64 !== undefined || (isWindows ? /\0/ : /[\r\0]/).test(word);
  const text = h("textarea", { rows: 6, class: large ? "large" : "", required, spellcheck: "false" });
  text.value = needs ? escaped(bytesOf(word)) : word;
  if (!large) fitLines(text);
  const escapes = h("input", { type: "checkbox" });
  escapes.checked = needs;
  return {
    nodes: [text, h("label", { class: "check", title: "\\n, \\r, \\t, \\\\ and \\xff mean bytes" }, escapes, "escapes")],
    text,
    get word() {
      const typed = isWindows ? text.value.replaceAll("\n", "\r\n") : text.value;
      return escapes.checked ? unescaped(typed) : typed;
    },
  };
}

function fitLines(text) {
  const fit = () => (text.rows = Math.min(text.value.split("\n").length, 6));
  fit();
  text.title = "Shift+Enter begins a new line";
  text.addEventListener("input", fit);
  text.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    text.form.requestSubmit();
  });
}
