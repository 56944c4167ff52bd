// What the SQL console keeps in this tab: its text, its database and its history, but no password.
//
// A password can stand in any string or comment, and can reach its statement through a variable. So a
// text that speaks of passwords is kept without all of those. A name such as password_hash does not count.

import { keep, kept } from "./place.js";

const HISTORY_MAX = 50;
const SPEAKS_OF_PASSWORDS = /(?<![a-z_])identified\b|password(?![a-z_])/i;
const PIECES = new RegExp([
  /(?<name>`[^`]*`)/,
  /(?<comment>\/\*(?!!).*?(?:\*\/|$)|(?:#|--(?=\s))[^\n]*)/,
  // The sql_mode decides whether a backslash escapes a quote, so such a string may go on to the end.
  /(?<quote>['"])(?:(?:(?!\k<quote>)[^\\]|\\[^'"]|\k<quote>{2})*\k<quote>|.*)/,
  /\b0x[0-9a-f]+/,
  // Somebody has left the quotes out.
  /(?<by>\bidentified\s+by\s+)(?!random\b)[^\s;'"]+/,
].map((it) => it.source).join("|"), "gis");

/** A `?` is a syntax error, so a statement that has lost its password cannot set a wrong one. */
function withoutPasswords(text) {
  if (!SPEAKS_OF_PASSWORDS.test(text)) return text;
  return text.replace(PIECES, (...match) => {
    const { name, comment, by = "" } = match.at(-1);
    return name ?? (comment ? "/* ? */" : `${by}?`);
  });
}

export class Draft {
  /** The `text`, the `database`, the `history`, and the `loss`: a sentence on what the text lacks, or null. */
  saved = kept("sql") ?? { text: "", database: "", history: [], loss: null };

  /** Keeps what the fields hold. */
  save(text, database) {
    const safe = withoutPasswords(text);
    const loss = safe === text ? null : "The text mentions a password, so its strings and comments were not kept. Each is now a question mark.";
    Object.assign(this.saved, { text: safe, database, loss });
    const tooLong = { text: "", database, loss: "The text was too long for the browser to keep." };
    // The history gives way to the text.
    [this.saved, { ...this.saved, history: [] }, { ...tooLong, history: [] }].some((it) => keep("sql", it));
  }

  /** Puts a text that is run at the top of the history. */
  record(text, database) {
    const entry = { text: withoutPasswords(text), database };
    this.saved.history = [entry, ...this.saved.history.filter((it) => it.text !== entry.text)].slice(0, HISTORY_MAX);
    this.save(text, database);
  }
}
