// The replication part of the SQL tab: the way of a transaction from the source, through this
// cluster, to its replicas and topics, with the position of each.

import { h, table } from "./dom.js";

const QUESTIONS = `SHOW REPLICA STATUS; SHOW BINARY LOG STATUS; SHOW PROCESSLIST; SHOW CHANGEFEEDS;
  SHOW FORMER SOURCE;
  SELECT @@server_id AS id, @@read_only AS readOnly, @@replica_forward_writes AS forwards`;

const objects = ({ columns, rows }) =>
  rows.map((row) => Object.fromEntries(columns.map((column, at) => [column.name, row[at]])));
const place = (file, offset) => ({ data: file ? `${file}:${offset}` : "" });
const state = (text, error) => (error ? h("span", { class: "poor" }, `${text}: ${error}`) : text);

/** `resultsOf` runs statements. */
export async function replication(resultsOf) {
  const [[replica], [binlog], processes, feeds, formers, [own]] = (await resultsOf(QUESTIONS)).map(objects);
  const dumps = processes.filter((process) => process.Info === "Binlog Dump");
  const mode = own.readOnly === "0" ? "writable"
    : own.forwards === "1" && replica ? "read-only, forwards writes" : "read-only";
  const rows = [
    ...(replica ? upstream(replica) : []),
    ...formers.map(former),
    ["this cluster", `server ${own.id}`, place(binlog.File, binlog.Position), mode],
    ...dumps.map(follower),
    ...feeds.map((feed) => [
      "→ topic", { data: `${feed.Topic} (${feed.Tables})` }, `transaction ${feed.Next_Transaction}`,
      state(`${feed.Transactions_Behind} transactions behind`, feed.Error),
    ]),
  ];
  return [
    table(["role", "who", "position", "state"], rows),
    h("h2", {}, "Executed GTIDs"),
    h("pre", {}, binlog.Executed_Gtid_Set || "none"),
  ];
}

function upstream(status) {
  const receiver = { Yes: "connected", Connecting: "connecting", No: "stopped" }[status.Replica_IO_Running];
  const lag = status.Seconds_Behind_Source;
  const applier = status.Replica_SQL_Running === "No" ? "stopped" : lag === null ? "waiting" : `${lag} s behind`;
  return [
    ["source →", { data: `${status.Source_Host}:${status.Source_Port}` },
      place(status.Source_Log_File, status.Read_Source_Log_Pos), state(receiver, status.Last_IO_Error)],
    ["relay log →", "applier",
      place(status.Relay_Source_Log_File, status.Exec_Source_Log_Pos), state(applier, status.Last_SQL_Error)],
  ];
}

function former(server) {
  const only = server.Unreplicated_Transactions;
  const errors = [only !== "0" && `${only} transactions are only there`, server.Error, server.Command_Error];
  return ["former source", { data: `${server.Host}:${server.Port}` },
    place(server.Source_Log_File, server.Source_Log_Pos), state(server.State, errors.filter(Boolean).join("; "))];
}

function follower(process) {
  const [, position = "", id = "?"] = /^Sent up to (\S+) to server (\d+)$/.exec(process.State) ?? [];
  return ["→ replica", { data: `server ${id}, ${process.User} at ${process.Host}` }, { data: position }, "connected"];
}
