// The SQL tab: the databases with their tables, a console, this node's slow statements, and replication.

import { ask } from "./api.js";
import { h, paged, table } from "./dom.js";
import { replication } from "./sql-replication.js";
import { lookAgain, trouble, view } from "./view.js";

const PARTS = { "": "Schemas", console: "Console", slow: "Slow statements", replication: "Replication" };

const address = (query) => `#/sql?${new URLSearchParams(query)}`;
const quoted = (name) => `\`${name.replaceAll("`", "``")}\``;
const link = (text, query) => h("a", { href: address(query), class: "data" }, text);

export default function sql(query) {
  const [part, database, name] = ["part", "database", "table"].map((key) => query.get(key) ?? "");
  const parts = Object.entries(PARTS).map(([value, title]) =>
    h("a", { href: address({ part: value, database }), "aria-current": value === part && "page" }, title));
  return view(async (again) => [
    h("h1", {}, "SQL"),
    h("div", { class: "row" }, h("nav", { "aria-label": "SQL" }, parts), part !== "console" && lookAgain(again)),
    part === "console" ? consoleOf(database)
      : part === "slow" ? await slow()
        : part === "replication" ? await replication(resultsOf) : await schemas(database, name),
  ].flat());
}

/** Runs statements in a session of their own. */
async function send(text, database) {
  try {
    return await ask("/v1/sql", { sql: text, database: database || null });
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function resultsOf(text, database) {
  const answer = await send(text, database);
  if (answer.error) throw new Error(answer.error.message);
  return answer.results;
}

async function schemas(database, name) {
  if (database === "") {
    const [{ rows }] = await resultsOf("SHOW DATABASES");
    return paged(["database"], rows.map(([found]) => [link(found, { database: found })]));
  }
  const path = h("p", {}, link("All databases", {}), " / ", link(database, { database }));
  if (name === "") {
    const [{ rows }] = await resultsOf("SHOW FULL TABLES", database);
    return [path, paged(["name", "type"], rows.map(([found, type]) => [link(found, { database, table: found }), type]))];
  }
  const [definition] = await resultsOf(`SHOW CREATE TABLE ${quoted(name)}`, database);
  const first = await send(`SELECT * FROM ${quoted(name)} LIMIT 20`, database);
  return [path, h("pre", {}, definition.rows[0][1]), h("h2", {}, "First rows"), ...shown(first)];
}

function consoleOf(database) {
  const text = h("textarea", { rows: 6, class: "large", required: true, spellcheck: "false", "aria-label": "Statements" });
  const name = h("input", { value: database, placeholder: "database", "aria-label": "Database" });
  const [output, run] = [h("div", { role: "status" }), h("button", {}, "Run")];
  const onsubmit = async (event) => {
    event.preventDefault();
    run.disabled = true;
    output.replaceChildren(...await send(text.value, name.value).then(shown, (error) => [trouble(error)]));
    run.disabled = false;
  };
  const note = h("span", { class: "faint" }, "Each run is one session. A transaction that it leaves open is rolled back.");
  return [h("form", { onsubmit, class: "sql-console" }, text, h("div", { class: "row" }, name, run, note)), output];
}

/** The elements for the results of an answer, and for its error. */
function shown({ results, error }) {
  const cell = (value) => (value === null ? h("span", { class: "faint" }, "NULL") : { data: value });
  const elements = results.flatMap((result) => [
    result.columns
      ? paged(result.columns.map((column) => column.name), result.rows.map((row) => row.map(cell)))
      : h("p", {}, `OK, affected rows: ${result.affected_rows}`),
    ...result.warnings.map((warning) => h("p", { class: "poor" }, `Warning ${warning.code}: ${warning.message}`)),
  ]);
  return error ? [...elements, trouble(new Error(`Error ${error.code}: ${error.message}`))] : elements;
}

async function slow() {
  const { node, statements } = await ask("/v1/sql/slow");
  const rows = statements.map((it) => [
    new Date(it.started_ms).toISOString(), it.duration_ms, it.rows_examined,
    { data: it.user }, { data: it.database ?? "" }, { data: it.text },
  ]);
  return [
    h("p", { class: "faint" }, `The newest statements on node ${node} that took longer than long_query_time.`),
    table(["started", "ms", "rows examined", "user", "database", "statement"], rows),
  ];
}
