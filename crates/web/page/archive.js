// What the cluster knows of its archives. Archivers run outside it, and keep two keys for each archive
// in a system bucket: `lease/ID` while one of them is active, and `last/ID` with the newest point's number.

import * as api from "./api.js";
import { h, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { badge, heading, note } from "./widgets.js";

const BUCKET = "_archive";

export default function archive() {
  const list = view(async () => {
    const archives = await read();
    if (archives.length === 0) {
      return h("div", { class: "problem" }, h("p", {}, h("strong", {}, "This cluster has no archive.")),
        h("p", {}, "To copy it continuously, run ", h("code", {}, "underpin archive run LOCATION"), "."));
    }
    return [
      table(["archive", "archiver", "newest point"], archives.map(({ id, point, isActive }) =>
        [{ data: id }, isActive ? badge("running", "good") : badge("not running", "bad"), Number(point)])),
      note("The archiver notes a point's number here just before it publishes the point. A running archiver can still fall behind, ",
        "for example if its location is full. Its metrics and ", h("code", {}, "underpin archive list LOCATION"), " tell how old the newest point is."),
    ];
  });
  return h("div", {}, heading("Archive", lookAgain(list.again)), list);
}

async function read() {
  const buckets = (await api.redis(["UNDERPIN.BUCKET", "SYSTEM", "LIST"])).map(api.named);
  if (!buckets.some((it) => it.name === BUCKET)) return [];
  const [keys] = await inBucket([["KEYS", "last/*"]]);
  const archive = async (key) => {
    const id = key.slice("last/".length);
    const [point, leases] = await inBucket([["GET", key], ["EXISTS", `lease/${id}`]]);
    return { id, point, isActive: leases > 0 };
  };
  return Promise.all(keys.map(archive));
}

async function inBucket(commands) {
  const answers = await api.each([["UNDERPIN.BUCKET", "SYSTEM", "SELECT", BUCKET], ...commands]);
  const failed = answers.find((answer) => answer?.error);
  if (failed) throw new Error(failed.error);
  return answers.slice(1);
}
