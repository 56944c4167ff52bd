// The Files tab: buckets and their objects, with the capacity and the state of repair.

import { button, form } from "./action.js";
import { ask, isForbidden } from "./api.js";
import { h, label, line, table } from "./dom.js";
import { settings } from "./files-bucket.js";
import { sharer } from "./files-link.js";
import { PAGE_KEYS, all, decoded, download, link, read, s3, text, url } from "./files-s3.js";
import { folderMaker, folderRemover, uploader } from "./files-upload.js";
import { emptiness, uploads, versions } from "./files-versions.js";
import { size, utc } from "./format.js";
import { mayIn } from "./permissions.js";
import { sizeCells } from "./usage.js";
import { lookAgain, view } from "./view.js";
import { address, badge, go, heading, here, listing, note, tabs } from "./widgets.js";

const PARTS = { "": "Objects", versions: "Versions", uploads: "Incomplete uploads", settings: "Settings" };

export default function files(query) {
  return query.get("bucket") ? bucketView(query) : view(overview);
}

const buckets = async () => all(await read(""), "Bucket").map((entry) => ({ bucket: text(entry, "Name"), created: text(entry, "CreationDate") }));

files.search = { "S3 buckets": async () => (await buckets()).map(({ bucket }) => [bucket, address("files", { bucket })]) };

async function overview(again) {
  const [sizeOf, found] = [sizeCells({ kind: "s3-bucket" }), await buckets()];
  const row = ({ bucket, created }) => {
    const remove = () => ({ cli: `underpin fs rb ${url(bucket)}`, run: () => s3("DELETE", bucket) });
    return [link({ bucket }, bucket), sizeOf(bucket), utc(created), button("Delete", remove, { confirm: `Delete the bucket ${bucket}? It must be empty.`, then: again })];
  };
  const name = h("input", { required: true, minlength: 3, maxlength: 63 });
  const create = () => ({
    cli: `underpin fs mb ${url(name.value)}`,
    run: () => s3("PUT", name.value),
  });
  return [
    heading("Files", lookAgain(again)),
    listing(["bucket", "size", "created", "actions"], found, { noun: "bucket", text: (it) => it.bucket, row }),
    form("Create bucket", [label("Name", name)], create, { then: again }),
    // Asking for the status starts the store's background tasks, which an unused store spares.
    found.length > 0 && mayIn("files", "status") && view(capacity, { isLive: true }),
  ];
}

async function capacity() {
  const status = await ask("/v1/files/status").catch((error) => (isForbidden(error) ? Promise.reject(error) : error));
  if (status instanceof Error) return note(status.message);
  const rows = status.nodes.map((node) => [
    `n${node.id}`,
    !node.reachable ? badge("down", "bad") : node.draining ? badge("draining", "poor") : badge("up", "good"),
    ...[node.live_bytes, node.volume_bytes, node.free_bytes].map(size),
  ]);
  const [tone, health] = status.unavailable_blobs > 0
    ? ["bad", `${status.unavailable_blobs} uploads may be unreadable until more nodes are up.`]
    : status.degraded_blobs > 0
      ? ["poor", `${status.degraded_blobs} uploads lack some redundancy.`]
      : ["good", "The last check found no file that lacks redundancy."];
  return [
    h("h2", {}, "Capacity and repair"),
    h("p", { class: tone }, health, status.checking && " A check is under way.", status.rebalancing && " Files are being moved between nodes or disks."),
    table(["node", "state", "stored", "with garbage", "free"], rows),
  ];
}

/** `prefix` is the folder, and `find` narrows it to the names that begin with that text. */
function bucketView(query) {
  const [bucket, prefix, find, part] = ["bucket", "prefix", "find", "part"].map((name) => query.get(name) ?? "");
  const body = view(async (again) => {
    if (query.has("share")) return sharer(bucket, query.get("share"));
    if (part === "settings") return settings(bucket);
    if (part === "versions") return versions(bucket, prefix + find, query, again);
    if (part === "uploads") return uploads(bucket, prefix + find, query, again);
    return folder(bucket, prefix, find, query.get("after"), again);
  });
  const wanted = h("input", { type: "search", value: find, placeholder: "Names that begin with…", "aria-label": "Prefix" });
  const onsubmit = (event) => {
    event.preventDefault();
    go(address("files", { bucket, prefix, part, find: wanted.value }));
  };
  const isList = part !== "settings" && !query.has("share");
  return h("div", {},
    heading(trail(bucket, prefix), lookAgain(body.again)),
    tabs("Bucket", PARTS, part, (part) => address("files", { bucket, prefix, part })),
    isList && part === "" && [uploader(bucket, prefix, body.again), folderMaker(bucket, prefix)],
    isList && h("form", { onsubmit }, h("div", { class: "row" }, wanted, h("button", {}, "Find"))),
    body);
}

async function folder(bucket, prefix, find, after, again) {
  const page = await read(bucket, {
    "list-type": 2, "encoding-type": "url", "max-keys": PAGE_KEYS, "continuation-token": after, delimiter: "/", prefix: prefix + find,
  });
  const folders = all(page, "CommonPrefixes").map((entry) => decoded(entry, "Prefix"))
    .map((inner) => [link({ bucket, prefix: inner }, line(inner.slice(prefix.length))), { figure: "" }, "", ""]);
  const rows = [...folders, ...all(page, "Contents").map((entry) => object(bucket, prefix, entry, again))];
  const next = text(page, "NextContinuationToken");
  return [
    rows.length > 0 ? table(["name", "size", "modified", "actions"], rows)
      : next !== "" || after ? note("This page has no current objects.") : await emptiness(bucket, prefix, find),
    next !== "" && h("p", {}, h("a", { href: here({ after: next }) }, "Next page")),
  ];
}

function trail(bucket, prefix) {
  const names = prefix.split("/").slice(0, -1);
  const step = (name, inner) => [" / ", h("a", { href: address("files", { bucket, prefix: inner }) }, line(name))];
  return [h("a", { href: "#/files" }, "Files"), step(bucket, ""), names.map((name, at) => step(name, `${names.slice(0, at + 1).join("/")}/`))];
}

function object(bucket, prefix, entry, again) {
  const key = decoded(entry, "Key");
  const name = key.slice(prefix.length);
  const remove = () => ({
    cli: `underpin fs rm ${url(bucket, key)}`,
    run: () => s3("DELETE", bucket, { key }),
  });
  return [
    name === "" ? h("span", { class: "faint" }, "(this folder)") : { data: line(name) },
    { figure: size(text(entry, "Size")) },
    utc(text(entry, "LastModified")),
    h("div", { class: "row" },
      h("a", { href: address("files", { bucket, prefix, find: name, part: "versions" }) }, "Versions"),
      h("a", { href: address("files", { bucket, prefix, share: key }) }, "Share"),
      download(bucket, key),
      name === "" ? folderRemover(bucket, key) : button("Delete", remove, { confirm: () => deletion(bucket, key), then: again })),
  ];
}

/** What deleting an object does depends on its bucket's versioning, which not every user may read. */
async function deletion(bucket, key) {
  const status = await read(bucket, { versioning: "" }).then((it) => text(it, "Status"), () => null);
  if (status === "") return `Delete ${line(key)} permanently? The bucket keeps no versions, so this cannot be undone.`;
  if (status === "Enabled") return `Delete ${line(key)}? The bucket keeps its versions, from which it can be restored.`;
  return `Delete ${line(key)}? This is permanent, unless it was written while the bucket kept versions.`;
}
