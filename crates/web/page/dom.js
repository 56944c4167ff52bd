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

/** A table of cells; a cell is a text, an element, or { data } for what is stored. */
export function table(heads, rows) {
  const cell = (content, at) => {
    const [kind, inside] = content?.data !== undefined ? ["data", shown(content.data)]
      : typeof content === "number" ? ["number", content.toLocaleString("en")] : [null, content ?? "–"];
    return h("td", { class: kind, "data-head": heads[at] }, inside);
  };
  return h("div", { class: heads.length > 3 ? "table broad" : "table" }, h("table", {},
    h("thead", {}, h("tr", {}, heads.map((head, at) => h("th", { scope: "col", class: typeof rows[0]?.[at] === "number" && "number" }, head)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, row.map(cell))))));
}

/** Rows of a long table that are shown at a time. */
const ROWS = 100;

/** A table that may be long, a page at a time. */
export function paged(heads, rows) {
  if (rows.length <= ROWS) return table(heads, rows);
  const [body, said] = [h("div"), h("span", { class: "faint", role: "status" })];
  let from = 0;
  const turn = (by) => {
    if (from + by >= 0 && from + by < rows.length) from += by;
    body.replaceChildren(table(heads, rows.slice(from, from + ROWS)));
    said.textContent = `${from + 1} to ${Math.min(from + ROWS, rows.length)} of ${rows.length}`;
  };
  turn(0);
  const button = (name, by) => h("button", { type: "button", onclick: () => turn(by) }, name);
  return h("div", {}, h("div", { class: "row" }, button("Previous page", -ROWS), button("Next page", ROWS), said), body);
}

/** A field with its name. What belongs to the field besides stands below it. */
export function label(text, field, kind = "") {
  const [own, ...rest] = [field].flat();
  return h("div", { class: `field ${kind}` }, h("label", {}, text, own), rest);
}

// What would not be seen, or would turn the text around it about.
const HIDDEN = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;

/** Stored bytes, as people read them: text, and \x.. for what is none. */
export function shown(word) {
  if (word == null) return "(nil)";
  if (word.base64 !== undefined) return escaped(bytesOf(word));
  if (word.error !== undefined) return word.error;
  return String(word).replace(HIDDEN, (it) => `\\u{${it.codePointAt(0).toString(16)}}`);
}

/** The same on one line. */
export const line = (word) => shown(word).replaceAll("\n", "\\n");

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

/** A field for bytes. Those that a text field would change are written with escapes. */
export function field(word = "", { large = false, required = false } = {}) {
  const needs = word?.base64 !== undefined || /[\r\0]/.test(word);
  const text = h("textarea", { rows: large ? 6 : 1, class: large ? "large" : "", required, spellcheck: "false" });
  text.value = needs ? escaped(bytesOf(word)) : word;
  const escapes = h("input", { type: "checkbox" });
  escapes.checked = needs;
  return {
    nodes: [text, h("label", { class: "check", title: "\\n, \\r, \\t, \\\\ and \\xff mean bytes" }, escapes, "escapes")],
    text,
    get word() {
      return escapes.checked ? unescaped(text.value) : text.value;
    },
  };
}
