// What the cluster knows of its archives. Archivers run outside it, and keep these keys in a system bucket:
//
//   lease/ID      the owner, while an archiver is active
//   last/ID       the number of the newest point, noted just before the point is published
//   archiver/ID   the last active archiver: { owner, location, every_ms, failure: { what, since_ms } }
//   progress/ID   its last success: { point, point_ms, current_ms }

import * as api from "./api.js";
import { h, line } from "./dom.js";
import { duration, utc } from "./format.js";
import { lookAgain, view } from "./view.js";
import { badge, facts, heading, note } from "./widgets.js";

const BUCKET = "_archive";
/** As in the alert UnderpinArchiveBehind. An archiver with a long interval gets two intervals instead. */
const STALE_MS = 300_000;

export default function archive() {
  const list = view(async () => {
    const archives = await read();
    if (archives.length === 0) {
      return problem("This cluster has no archive.", ["To copy it continuously, run ", h("code", {}, "underpin archive run LOCATION"), "."]);
    }
    return [
      archives.map(section),
      note("An idle cluster gets only one point an hour, so an old point can still be up to date."),
    ];
  }, { isLive: true });
  return h("div", {}, heading("Archive", lookAgain(list.again)), list);
}

const problem = (what, advice) => h("div", { class: "problem" }, h("p", {}, h("strong", {}, what)), h("p", {}, advice));

function section({ name, isActive, last, archiver, progress, nowMs }) {
  const ageMs = (timeMs) => Math.max(0, nowMs - timeMs);
  const ago = (timeMs) => (timeMs ? h("span", { title: utc(timeMs) }, `${duration(ageMs(timeMs))} ago`) : "unknown");
  const failure = archiver?.failure;
  const isStale = progress && ageMs(progress.current_ms) > Math.max(STALE_MS, 2 * (archiver?.every_ms ?? 0));
  return h("section", {},
    h("h2", {}, line(name)),
    isStale && problem(`The archive is ${duration(ageMs(progress.current_ms))} behind.`,
      [`A restore would lack what was written after ${utc(progress.current_ms)}.`, isActive && !failure && " Read the archiver's log."]),
    failure && problem(isActive ? `The archiver has been failing since ${utc(failure.since_ms)}.` : "The archiver's last attempt failed.", line(failure.what)),
    !isActive && problem("No archiver is running.", ["To continue this archive, run ", h("code", {}, "underpin archive run LOCATION"), "."]),
    facts([
      ["Archiver", !isActive ? badge("not running", "bad") : failure ? badge("failing", "bad") : isStale ? badge("behind", "poor") : badge("running", "good")],
      ["Newest point", (progress?.point ?? last)?.toLocaleString("en") ?? "none yet"],
      last !== null && ["Point made", ago(progress?.point_ms)],
      last !== null && ["Last up to date", ago(progress?.current_ms)],
      archiver && ["Interval", duration(archiver.every_ms)],
    ]),
    last !== null && !progress && note("No archiver has reported the time of this point. ",
      h("code", {}, "underpin archive list LOCATION"), " shows it."));
}

async function read() {
  const buckets = (await api.redis(["UNDERPIN.BUCKET", "SYSTEM", "LIST"])).map(api.named);
  if (!buckets.some((it) => it.name === BUCKET)) return [];
  const keys = (await inBucket([["KEYS", "last/*"], ["KEYS", "archiver/*"]])).flat();
  return Promise.all([...new Set(keys.map((key) => key.slice(key.indexOf("/") + 1)))].sort().map(readOne));
}

async function readOne(id) {
  // The browser's clock may be wrong, so ages are measured by the node's.
  const gets = ["lease", "last", "archiver", "progress"].map((name) => ["GET", `${name}/${id}`]);
  const [owner, ...answers] = await inBucket([...gets, ["TIME"]]);
  const [seconds, microseconds] = answers.pop();
  const [last, archiver, progress] = answers.map((text) => JSON.parse(text));
  const isActive = owner !== null;
  return { name: archiver?.location ?? id, isActive, last, archiver, progress, nowMs: 1000 * seconds + Math.floor(microseconds / 1000) };
}

async function inBucket(commands) {
  const answers = await api.each([["UNDERPIN.BUCKET", "SYSTEM", "SELECT", BUCKET], ...commands]);
  const failed = answers.find((answer) => answer?.error);
  if (failed) throw new Error(failed.error);
  return answers.slice(1);
}
