// The SQL tab: databases and tables, a console, the costliest and the slow statements with their plans,
// sessions, lock waits and replication. All but the slow statements and the deadlocks are
// queries that any client can send.

import { button, quoted as shellWord } from "./action.js";
import { Refused, ask, call } from "./api.js";
import { h, line, table } from "./dom.js";
import { duration, short, utc } from "./format.js";
import { mayIn } from "./permissions.js";
import { Draft } from "./sql-draft.js";
import { replication } from "./sql-replication.js";
import { sizeCells } from "./usage.js";
import { lookAgain, trouble, view } from "./view.js";
import { address, facts, heading, here, listing, note, paged, remember, tabs } from "./widgets.js";

const PARTS = {
  "": "Databases", console: "Console", statements: "Costliest statements", slow: "Slow statements", deadlocks: "Deadlocks",
  sessions: "Sessions", locks: "Lock waits", replication: "Replication",
};
/** These show what all users do, and need the privilege PROCESS. */
const OF_THE_SERVER = ["statements", "slow", "deadlocks", "locks", "replication"];
/** These change by themselves. */
const LIVE = ["sessions", "locks", "replication"];
/** MySQL's errors for a missing privilege. */
const DENIED = [1044, 1142, 1143, 1227];
/** The orders of the costliest statements, each with its title and its column. */
const ORDERS = {
  "": ["Total time", "SUM_TIMER_WAIT"], mean: ["Mean time", "AVG_TIMER_WAIT"], runs: ["Runs", "COUNT_STAR"],
  rows: ["Rows examined", "SUM_ROWS_EXAMINED"], errors: ["Errors", "SUM_ERRORS"],
};
const DIGESTS = "performance_schema.events_statements_summary_by_digest";
const STATEMENTS_MAX = 500;
const SYNTAX_ERROR = 1064;
/** Comments may come first, except for those that the server executes. */
const EXPLAINABLE = /^(?:[\s(]|(?:#|--(?=\s))[^\n]*\n|\/\*(?!M?!)(?:[^*]|\*(?!\/))*\*\/)*(?:select|with|table|values|insert|replace|update|delete)\b/i;

const quoted = (name) => `\`${name.replaceAll("`", "``")}\``;
/** A text as an expression, which means the same in every sql_mode. */
const literal = (text) =>
  `CONVERT(X'${Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("")}' USING utf8mb4)`;
const link = (text, query) => h("a", { href: address("sql", query), class: "data" }, line(text));
const picoseconds = (time) => duration(time / 1e9);

export default function sql(query) {
  const [part, database, name] = ["part", "database", "table"].map((key) => query.get(key) ?? "");
  const body = view(async (again) => {
    switch (part) {
      case "console": return consoleOf(database);
      case "statements": return query.has("digest") ? statement(query.get("digest"), database) : statements(query);
      case "slow": return slow();
      case "deadlocks": return deadlocks();
      case "sessions": return sessions(again);
      case "locks": return lockWaits(again);
      case "replication": return replication(resultsOf);
      default: return schemas(database, name);
    }
  }, { isLive: LIVE.includes(part) });
  const parts = Object.entries(PARTS).filter(([name]) => !OF_THE_SERVER.includes(name) || mayIn("sql", "process"));
  return h("div", {}, heading("SQL", part !== "console" && lookAgain(body.again)),
    tabs("SQL", Object.fromEntries(parts), part, (part) => address("sql", { part, database })), body);
}

sql.search = {
  "Databases": async () => (await resultsOf("SHOW DATABASES"))[0].rows.map(([database]) => [database, address("sql", { database })]),
  "Tables": async (wanted) => {
    const [{ rows }] = await resultsOf(`SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES
      WHERE TABLE_SCHEMA <> 'information_schema'
        AND LOCATE(CAST(LOWER(${literal(wanted)}) AS BINARY), CAST(LOWER(CONCAT(TABLE_SCHEMA, '.', TABLE_NAME)) AS BINARY)) LIMIT 1000`);
    return rows.map(([database, table]) => [`${database}.${table}`, address("sql", { database, table })]);
  },
};

/** Runs statements in a session of their own. */
const send = (text, database, signal) => call("/v1/sql", { sql: text, database: database || null }, "POST", { signal })
  .catch((error) => Promise.reject(DENIED.includes(error.code) ? new Refused(403, error.message) : error));

async function resultsOf(text, database, signal) {
  const answer = await send(text, database, signal);
  if (answer.error) throw new Refused(DENIED.includes(answer.error.code) ? 403 : 400, answer.error.message);
  return answer.results;
}

/** The rows of one query as objects, and elements for its warnings, such as that a node is missing. */
async function select(text) {
  const [{ columns, rows, warnings }] = await resultsOf(text);
  return [rows.map((row) => Object.fromEntries(columns.map((column, at) => [column.name, row[at]]))), warnings.map(warningOf)];
}

const warningOf = (warning) => h("p", { class: "poor" }, `Warning ${warning.code}: ${warning.message}`);

async function schemas(database, name) {
  const text = ([found]) => found;
  if (database === "") {
    const [{ rows }] = await resultsOf("SHOW DATABASES");
    const sizeOf = sizeCells({ kind: "sql-database" });
    return listing(["database", "size"], rows, { noun: "database", text, row: ([found]) => [link(found, { database: found }), sizeOf(found)] });
  }
  const path = h("p", {}, link("All databases", {}), " / ", link(database, { database }));
  if (name === "") {
    const [{ rows }] = await resultsOf("SHOW FULL TABLES", database);
    const sizeOf = sizeCells({ kind: "sql-table", database });
    const row = ([found, type]) => [link(found, { database, table: found }), type, sizeOf(found)];
    return [path, listing(["name", "type", "size"], rows, { noun: "table", text, row })];
  }
  const [definition] = await resultsOf(`SHOW CREATE TABLE ${quoted(name)}`, database);
  const first = await resultsOf(`SELECT * FROM ${quoted(name)} LIMIT 20`, database).then((results) => shown({ results }), trouble);
  return [path, h("pre", {}, definition.rows[0][1]), h("h2", {}, "First rows"), first];
}

function consoleOf(database) {
  const draft = new Draft();
  const { saved } = draft;
  const text = h("textarea", { rows: 6, class: "large", required: true, spellcheck: "false", "aria-label": "Statements" }, saved.text);
  const name = h("input", { value: database || saved.database, placeholder: "database", "aria-label": "Database" });
  const [output, earlier] = [h("div", { role: "status" }, saved.loss && h("p", { class: "poor" }, saved.loss)), h("div", { class: "sql-history" })];
  name.addEventListener("input", () => remember({ database: name.value }));
  const use = (database) => {
    name.value = database;
    name.dispatchEvent(new Event("input", { bubbles: true }));
  };
  const recall = (entry) => h("li", {}, h("button", { type: "button", class: "mono", onclick: () => {
    text.value = entry.text;
    use(entry.database);
    text.focus();
  } }, abridged(entry.text)));
  const drawHistory = () => earlier.replaceChildren(...(saved.history.length > 0 ? [h("h2", {}, "History"), h("ol", {}, saved.history.map(recall))] : []));

  const [run, explain, stop] = [h("button", { class: "main" }, "Run"), h("button", { type: "button" }, "Explain"), h("button", { type: "button", hidden: true }, "Stop")];
  // A statement may take any time. The server ends it when its request is aborted.
  const perform = async (work) => {
    const request = new AbortController();
    const setBusy = (isBusy) => ([run.disabled, explain.disabled, stop.hidden] = [isBusy, isBusy, !isBusy]);
    const stopped = note("Stopped. What had been committed by then stays.");
    stop.onclick = () => request.abort();
    setBusy(true);
    output.replaceChildren(note("Running…"));
    output.replaceChildren(...await work(request.signal).catch((error) => [request.signal.aborted ? stopped : trouble(error)]));
    setBusy(false);
  };
  explain.addEventListener("click", () => perform(async (signal) => [await planOf(text.value, name.value, signal)]));
  const onsubmit = (event) => {
    event.preventDefault();
    const entry = { text: text.value, database: name.value };
    draft.record(entry.text, entry.database);
    drawHistory();
    perform(async (signal) => {
      const answer = await send(entry.text, entry.database, signal);
      // USE and DROP DATABASE change the database of the next run.
      if (name.isConnected && name.value === entry.database) use(answer.database ?? "");
      return shown(answer, entry.text.trim().includes("\n"));
    });
  };
  drawHistory();
  const hint = h("span", { class: "faint" }, "Each run is one session. Only its database lasts: its variables end, and an open transaction is rolled back.");
  return [h("form", { onsubmit, oninput: () => draft.save(text.value, name.value), class: "sql-console" }, text, h("div", { class: "row" }, name, run, explain, stop, hint)), output, earlier];
}

/** The elements for the results of an answer, and for its error. The message of a syntax error has its own line. */
function shown({ results, error }, hasLines = false) {
  const cell = (value) => (value === null ? h("span", { class: "faint" }, "NULL") : { data: value });
  const elements = results.flatMap((result) => [
    result.columns
      ? paged(result.columns.map((column) => column.name), result.rows.map((row) => row.map(cell)), null)
      : h("p", {}, `OK, affected rows: ${result.affected_rows}`),
    ...result.warnings.map(warningOf),
  ]);
  if (!error) return elements;
  const place = hasLines && error.line && error.code !== SYNTAX_ERROR ? ` (in the statement at line ${error.line})` : "";
  return [...elements, trouble(new Error(`Error ${error.code}: ${error.message}${place}`))];
}

/** The plan of one statement. PREPARE refuses a second one, so no text can make this run anything. */
async function planOf(text, database, signal) {
  if (!EXPLAINABLE.test(text)) throw new Error("Only a query, INSERT, REPLACE, UPDATE or DELETE has a plan.");
  const results = await resultsOf(`SET @text = ${literal(`EXPLAIN FORMAT=TREE ${text}`)}; PREPARE plan FROM @text; EXECUTE plan`, database, signal);
  return h("pre", {}, results.at(-1).rows[0][0]);
}

async function statements(query) {
  const order = Object.hasOwn(ORDERS, query.get("order")) ? query.get("order") : "";
  const [found, warnings] = await select(`SELECT SCHEMA_NAME, DIGEST, DIGEST_TEXT, COUNT_STAR, SUM_TIMER_WAIT, AVG_TIMER_WAIT, QUANTILE_99,
    SUM_ROWS_EXAMINED, SUM_ERRORS FROM ${DIGESTS} ORDER BY ${ORDERS[order][1]} DESC LIMIT ${STATEMENTS_MAX}`);
  const row = (it) => [
    it.DIGEST === null ? "All other statements" : link(abridged(it.DIGEST_TEXT), { part: "statements", digest: it.DIGEST, database: it.SCHEMA_NAME }),
    it.SCHEMA_NAME && line(it.SCHEMA_NAME), Number(it.COUNT_STAR), ...[it.SUM_TIMER_WAIT, it.AVG_TIMER_WAIT, it.QUANTILE_99].map(picoseconds),
    Number(it.SUM_ROWS_EXAMINED), Number(it.SUM_ERRORS),
  ];
  const titles = Object.fromEntries(Object.entries(ORDERS).map(([value, [title]]) => [value, title]));
  return [
    h("div", { class: "row" }, tabs("Order", titles, order, (order) => here({ order, page: null }), "switch"),
      h("span", { class: "faint" }, `The first ${STATEMENTS_MAX}, of all nodes since they started.`)),
    warnings,
    listing(["statement", "database", "runs", "total", "mean", "p99", "rows examined", "errors"], found,
      { noun: "statement", text: (it) => `${it.SCHEMA_NAME ?? ""} ${it.DIGEST_TEXT}`, row }),
  ];
}

const abridged = (text) => (text.length > 200 ? `${text.slice(0, 200)}…` : text);

async function statement(digest, database) {
  const [found, warnings] = await select(`SELECT * FROM ${DIGESTS} WHERE CAST(DIGEST AS BINARY) = CAST(${literal(digest)} AS BINARY)`);
  const it = found.find((row) => (row.SCHEMA_NAME ?? "") === database);
  if (!it) return [warnings, note("No node remembers this statement.")];
  const [sample, plan] = [it.QUERY_SAMPLE_TEXT ?? "", h("div", { role: "status" })];
  const explain = async () => plan.replaceChildren(await planOf(sample, database).catch(trouble));
  return [
    warnings,
    h("p", { class: "data" }, it.DIGEST_TEXT),
    facts([
      ["Runs", short(it.COUNT_STAR)], ["Mean time", picoseconds(it.AVG_TIMER_WAIT)], ["Longest time", picoseconds(it.MAX_TIMER_WAIT)],
      ["Rows examined per run", short(it.SUM_ROWS_EXAMINED / it.COUNT_STAR)], ["Rows sent per run", short(it.SUM_ROWS_SENT / it.COUNT_STAR)],
      ["Runs without an index", short(it.SUM_NO_INDEX_USED)],
    ]),
    h("h2", {}, "A recent slow run"), h("pre", {}, sample),
    EXPLAINABLE.test(sample) && h("button", { type: "button", onclick: explain }, "Explain"), plan,
  ];
}

/** A button that ends a session's statement or the session; `what` is QUERY or CONNECTION, and `subject` the statement. */
function killer(what, id, subject, then) {
  const text = `KILL ${what} ${BigInt(id)}`;
  const [name, confirm] = what === "QUERY" ? ["End statement", `End the statement of session ${id}?`]
    : ["End session", `End the session ${id}? Its open transaction is rolled back.`];
  return button(name, () => ({ cli: `underpin sql ${shellWord(text)}`, run: () => resultsOf(text) }), { label: `${name} ${id}`, confirm, subject, then });
}

async function sessions(again) {
  const [found, warnings] = await select(`SELECT ID, USER, HOST, DB, COMMAND, TIME, STATE, INFO, ATTR_VALUE FROM information_schema.PROCESSLIST
    LEFT JOIN performance_schema.session_connect_attrs ON PROCESSLIST_ID = ID AND ATTR_NAME = 'program_name'
    WHERE ID <> CONNECTION_ID() ORDER BY COMMAND = 'Sleep', TIME DESC`);
  const row = (it) => [
    it.ID, line(it.USER), it.HOST, it.ATTR_VALUE && line(it.ATTR_VALUE), it.DB && line(it.DB), it.STATE || it.COMMAND, `${it.TIME} s`, { data: it.INFO ?? "" },
    h("div", { class: "row" }, it.INFO !== null && killer("QUERY", it.ID, it.INFO, again), killer("CONNECTION", it.ID, it.INFO, again)),
  ];
  return [warnings, listing(["session", "user", "client", "program", "database", "state", "for", "statement", ""], found,
    { noun: "session", text: (it) => Object.values(it).join(" "), row })];
}

async function lockWaits(again) {
  const [[waits, warnings], [pending]] = await Promise.all([
    select("SELECT * FROM sys.innodb_lock_waits ORDER BY wait_age_secs DESC"),
    select(`SELECT OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME, LOCK_TYPE, LOCK_STATUS, PROCESSLIST_ID, PROCESSLIST_INFO
      FROM performance_schema.metadata_locks LEFT JOIN performance_schema.threads ON THREAD_ID = OWNER_THREAD_ID`),
  ]);
  const ender = (id, statement) => Number(id) > 0 && killer("CONNECTION", id, statement, again);
  const rowWaits = waits.map((it) => [
    it.waiting_pid, `${it.wait_age_secs} s`, { data: it.waiting_query ?? "" }, { data: it.locked_table },
    it.blocking_pid, { data: it.blocking_query ?? "(idle in a transaction)" }, ender(it.blocking_pid, it.blocking_query),
  ]);
  const objectOf = (it) => [it.OBJECT_SCHEMA, it.OBJECT_NAME].filter(Boolean).join(".");
  const wanted = new Set(pending.filter((it) => it.LOCK_STATUS === "PENDING").map(objectOf));
  const contended = pending.filter((it) => wanted.has(objectOf(it))).map((it) =>
    [{ data: objectOf(it) }, it.OBJECT_TYPE, it.LOCK_TYPE, it.LOCK_STATUS === "PENDING" ? "waits" : "holds", it.PROCESSLIST_ID,
      ender(it.PROCESSLIST_ID, it.PROCESSLIST_INFO)]);
  return [
    warnings,
    h("h2", {}, "Rows"),
    rowWaits.length > 0 ? paged(["session", "waits for", "statement", "table", "blocked by", "its statement", ""], rowWaits) : note("No statement waits for a row."),
    h("h2", {}, "Tables and named locks"),
    contended.length > 0 ? paged(["object", "kind", "lock", "state", "session", ""], contended) : note("No statement waits for a table or a named lock."),
  ];
}

const except = (unreachable) => (unreachable.length > 0 ? ` These nodes did not answer: ${unreachable.map((it) => `n${it}`).join(", ")}.` : "");

async function slow() {
  const { statements, unreachable } = await ask("/v1/sql/slow");
  const rows = statements.map((it) => [
    utc(it.started_ms), it.duration_ms, it.rows_examined, `n${it.node}`,
    { data: it.user }, { data: it.database ?? "" }, { data: it.text },
  ]);
  return [
    note(`The newest statements that took longer than long_query_time.${except(unreachable)}`),
    rows.length > 0 ? table(["started", "ms", "rows examined", "node", "user", "database", "statement"], rows) : note("There are none."),
  ];
}

async function deadlocks() {
  const { deadlocks, unreachable } = await ask("/v1/sql/slow");
  const rows = deadlocks.flatMap(({ time_ms, victim, waiters }) => [victim, ...waiters].map((it) =>
    [utc(time_ms), it === victim ? "rolled back" : "waited for it", `${it.id}`, { data: it.user }, { data: it.text }]));
  return [
    note(`The newest deadlocks.${except(unreachable)}`),
    rows.length > 0 ? table(["time", "part", "session", "user", "statement"], rows) : note("There are none."),
  ];
}
