// The Jobs tab: a list of jobs, and one job's attempts on a time line.

import { button } from "./action.js";
import { ask } from "./api.js";
import { h, line, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading, paged } from "./widgets.js";

const TONES = {
  succeeded: "good", done: "good", failed: "bad", lost: "poor", cancelled: "poor",
  superseded: "faint",
};
const REFRESH_MS = 2000;

const time = (ms) => `${new Date(ms).toISOString().slice(0, 19).replace("T", " ")} UTC`;
const output = ({ submission: { output: url } }) => `s3://${url.bucket}/${url.key}`;
const took = (job) => duration((job.finished_ms ?? job.now_ms) - job.created_ms);

export default function jobs(query) {
  const id = query.get("id");
  return view((again) => (id ? detail(id, again) : list(query.get("before"), again)));
}

/** Calls the API, and turns its JSON errors into their messages. */
async function call(target, body) {
  try {
    return await ask(target, body);
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function list(before, again) {
  const page = await call(`/v1/jobs?${new URLSearchParams(before ? { before } : {})}`);
  const rows = page.jobs.map((job) => [
    h("a", { href: `#/jobs?id=${job.id}` }, `job ${job.id}`),
    stateOf(job),
    { data: job.submission.name },
    { data: output(job) },
    { data: job.owner },
    time(job.created_ms),
    took(job),
  ]);
  return [
    heading("Jobs", lookAgain(again)),
    rows.length > 0
      ? table(["job", "state", "name", "output", "user", "submitted", "took"], rows)
      : h("p", { class: "faint" }, "No jobs were found. Start one with underpin job run."),
    page.next_before !== null
      && h("p", {}, h("a", { href: `#/jobs?before=${page.next_before}` }, "Older jobs")),
  ];
}

async function detail(id, again) {
  const job = await call(`/v1/jobs/${encodeURIComponent(id)}?attempts=true`);
  const end = job.finished_ms ?? job.now_ms;
  const attempts = [...job.ended, ...job.running].sort((one, other) => one.number - other.number);
  const rows = attempts.map((attempt) => [
    `${attempt.phase} ${attempt.task}`,
    h("span", { class: TONES[attempt.end] }, attempt.end ?? `running, ${attempt.percent} %`),
    bar(attempt, job.created_ms, end),
    { data: attempt.worker },
    notes(attempt),
  ]);
  const counters = Object.entries(job.counters).map(([name, value]) => [{ data: name }, value]);
  const title = h("h1", {}, `Job ${job.id}: ${line(job.submission.name)}`);
  // A reader who has the focus in the view is not interrupted.
  const refresh = () => {
    if (title.isConnected && !title.parentNode.contains(document.activeElement)) again();
  };
  if (job.state === "running") setTimeout(refresh, REFRESH_MS);
  const cancel = () => ({
    cli: `underpin job cancel ${job.id}`,
    run: () => call(`/v1/jobs/${job.id}/cancel`, {}),
  });
  return [
    h("p", {}, h("a", { href: "#/jobs" }, "All jobs")),
    title,
    h("p", {}, stateOf(job), `, ${took(job)}. Output: ${line(output(job))}`),
    h("p", {}, `${job.maps_done} of ${job.shape.maps} map tasks and `,
      `${job.reducers_done} of ${job.shape.reducers} reduce tasks are done.`),
    job.error !== "" && h("p", { class: "bad" }, line(job.error)),
    h("div", { class: "row" }, lookAgain(again),
      job.outcome === null
        && button("Cancel", cancel, { confirm: "Cancel this job?", then: again })),
    h("h2", {}, "Attempts"),
    paged(["task", "result", `0 to ${took(job)}`, "worker", "notes"], rows),
    counters.length > 0 && [h("h2", {}, "Counters"), table(["counter", "value"], counters)],
  ];
}

function notes({ status, error, stderr }) {
  const summary = line(error || status || "");
  if (!stderr) return summary;
  return h("details", {}, h("summary", {}, summary || "standard error"), h("pre", {}, stderr));
}

/** An attempt's place on the time line from `start` to `end`. */
function bar(attempt, start, end) {
  const [from, to] = [attempt.started_ms - start, (attempt.ended_ms ?? end) - start];
  const whole = Math.max(end - start, 1);
  const title = `from ${duration(from)} to ${duration(to)}`;
  const span = h("div", { class: TONES[attempt.end], role: "img", title, "aria-label": title });
  span.style.marginLeft = `${Math.min((100 * from) / whole, 99)}%`;
  span.style.width = `${(100 * (to - from)) / whole}%`;
  return h("div", { class: "job-track" }, span);
}

function stateOf(job) {
  const text = job.state === "running" ? `${job.outcome === "cancelled" ? "cancelled" : "running"} (${job.phase})` : job.state;
  return h("span", { class: TONES[job.state] }, text);
}

function duration(ms) {
  if (ms < 1000) return `${ms} ms`;
  return ms < 120000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 60000)} min`;
}
