// Which figures of /v1/overview the overview shows, for the nodes and for each service.

import { duration, milliseconds, perSecond, short, size, sizePerSecond, withUnit } from "./format.js";

const latency = (name) => [name, milliseconds, { latency_p99_ms: "p99", latency_p50_ms: "p50" }, 1];
const traffic = ["Traffic", sizePerSecond, { received_bytes_per_s: "in", sent_bytes_per_s: "out" }, 1024];

/** The arguments of each line chart, by service. The empty name stands for the nodes. */
export const CHARTS = {
  "": ["Nodes and keys", [
    ["Requests", perSecond, { requests_per_s: "all", commands_per_s: "Redis" }],
    latency("Latency of Redis commands"),
    ["Failures", perSecond, { failures_per_s: "" }],
    ["Log sync time", milliseconds, { sync_ms: "" }, 1],
    ["CPU of the main threads", withUnit("%"), { cpu_percent: "of one core" }],
    ["Sent to clients", sizePerSecond, { sent_bytes_per_s: "" }, 1024],
    ["Connections", short, { connections: "" }],
  ]],
  sql: ["SQL", [
    ["Statements", perSecond, { requests_per_s: "all", commits_per_s: "commits" }],
    latency("Latency"),
    ["Errors", perSecond, { errors_per_s: "" }],
    ["Rows examined", perSecond, { rows_examined_per_s: "" }],
    ["Sessions", short, { sessions: "open", lock_waiters: "waiting for a lock" }],
    ["Replica lag", (seconds) => duration(1000 * seconds), { replica_lag_s: "" }],
  ]],
  topics: ["Topics", [
    ["Records from Kafka clients", perSecond, { records_per_s: "" }],
    latency("Latency of producing"),
    ["Refused batches", perSecond, { errors_per_s: "" }],
    traffic,
    ["Largest consumer lag", short, { lag_max: "records" }],
  ]],
  files: ["Files", [
    ["Requests", perSecond, { requests_per_s: "" }],
    latency("Time to the first byte"),
    ["Server errors", perSecond, { errors_per_s: "" }],
    traffic,
    ["Stored, with redundancy", size, { stored_bytes: "" }, 1024],
    ["Uploads that lack redundancy", short, { degraded_blobs: "" }],
  ]],
  messages: ["Messages", [
    ["Sent", perSecond, { sent_per_s: "" }],
    ["Delivered again", perSecond, { redelivered_per_s: "" }],
  ]],
  rpc: ["RPC", [
    ["Calls", perSecond, { requests_per_s: "" }],
    latency("Latency"),
    ["Errors", perSecond, { errors_per_s: "" }],
  ]],
  transactions: ["Transactions", [
    ["Finished", perSecond, { finished_per_s: "" }],
    latency("Duration"),
    ["Stuck", short, { stuck: "" }],
  ]],
};

/** The cards: the view that each leads to, the service in `CHARTS`, and the fields of its rate and its errors. */
export const CARDS = [
  { title: "SQL", view: "sql", service: "sql", rate: "requests_per_s", unit: "statements/s", errors: "errors_per_s" },
  { title: "Topics", view: "topics", service: "topics", rate: "records_per_s", unit: "Kafka records/s", errors: "errors_per_s" },
  { title: "Files", view: "files", service: "files", rate: "requests_per_s", unit: "requests/s", errors: "errors_per_s" },
  { title: "Keys", view: "keys", service: "", rate: "commands_per_s", unit: "commands/s", errors: "failures_per_s" },
];

/** The points of one service. */
export const pointsOf = (series, service) =>
  (service === "" ? series : series.map((point) => ({ at_ms: point.at_ms, ...point.services[service] })));
