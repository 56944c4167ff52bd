// The usual rights as choices, each with the rules that give it, and the rules that take all rights away.

import { split } from "./console.js";
import { h, label } from "./dom.js";

/** A name as a pattern that matches nothing else. */
const literal = (name) => name.replace(/[\\*?[\]]/g, "\\$&");
/** The same in SQL's rules, which write special bytes as %XX. */
const ofSql = (name) => Array.from(new TextEncoder().encode(name), (byte) => {
  const letter = String.fromCharCode(byte);
  return /[\w$-]/.test(letter) ? letter : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
}).join("");

const inSql = (...actions) => (name) => actions.map((action) => `%S~sql:${action}:${ofSql(name)}.*`);
const inFiles = (...actions) => (name) => actions.map((action) => `%S~files:${action}:${literal(name)}/*`);
/** A selector keeps these commands from the user's other keys. `-@admin` takes CLIENT KILL and CLIENT PAUSE out. */
const inKeys = (access, commands) => (prefix) => {
  if (/\s/.test(prefix)) throw new Error("A rule cannot have a prefix with a space. Use the part before it.");
  return [`(${access}${literal(prefix)}* ${commands} +@connection -@admin)`];
};

/** For each choice: what it must be told, if anything, and its rules for that. */
const CHOICES = {
  "None": [null, () => []],
  "Read a SQL database": ["Database", inSql("select")],
  "Read and write a SQL database": ["Database", inSql("select", "insert", "update", "delete")],
  "Own a SQL database, with its schema": ["Database", inSql("*")],
  "Read a topic": ["Topic", (name) => [`%S~topics:read:${literal(name)}`]],
  "Write to a topic": ["Topic", (name) => [`%S~topics:write:${literal(name)}`]],
  "Join a consumer group": ["Group", (name) => [`%S~topics:group:${literal(name)}`]],
  "Read an S3 bucket": ["Bucket", inFiles("list", "read")],
  "Read and write an S3 bucket": ["Bucket", inFiles("list", "read", "write", "delete")],
  "Read the keys with a prefix": ["Prefix", inKeys("%R~", "+@read")],
  "Read and write the keys with a prefix": ["Prefix", inKeys("~", "+@read +@write -function +@transaction")],
  "See the cluster's status": [null, () => ["+underpin.status", "+info"]],
  "Everything, as an administrator": [null, () => ["~*", "allbuckets", "&*", "+@all"]],
};

/** The fields that give rights: one of the choices, and any further rules. */
export function grants() {
  const right = h("select", {}, Object.keys(CHOICES).map((text) => h("option", {}, text)));
  const [name, title] = [h("input", { required: true, autocomplete: "off", autocapitalize: "off" }), document.createTextNode("")];
  const rules = h("input", { class: "mono", spellcheck: "false", autocapitalize: "off", placeholder: "~app:* +@read +set" });
  const nameField = label(title, name);
  const adapt = () => {
    title.textContent = CHOICES[right.value][0] ?? "";
    nameField.hidden = name.disabled = title.textContent === "";
  };
  right.addEventListener("change", adapt);
  adapt();
  return {
    nodes: [label("Right", right), nameField, label("Rules besides", rules, "wide")],
    get rules() {
      return [...CHOICES[right.value][1](name.value), ...split(rules.value)];
    },
  };
}

/**
 * The rules that take every right from a user, given the rules about its keys and services. `resetservices`
 * would also lift the restrictions of its SQL account, such as its host and its lock, so those are given again.
 */
export function revocation(rules) {
  const restrictions = rules.filter((rule) => /^%S~mysql:(?!role:|defaultrole:)/.test(rule));
  return ["-@all", "resetkeys", "allbuckets", "resetchannels", "clearselectors", "resetservices", ...restrictions];
}
