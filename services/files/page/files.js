// The Files tab: buckets and their objects, with the capacity and the state of repair.

import { button, form, quoted } from "./action.js";
import { Refused, ask, loginHeaders } from "./api.js";
import { h, label, line, table } from "./dom.js";
import { lookAgain, view } from "./view.js";

const PAGE_KEYS = 200;
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

const address = (query) => `#/files?${new URLSearchParams(query)}`;
const url = (bucket, key = "") => quoted(`s3://${bucket}/${key}`);
const all = (xml, name) => [...xml.getElementsByTagName(name)];
const text = (xml, name) => all(xml, name)[0]?.textContent ?? "";
const parse = async (answer) => new DOMParser().parseFromString(await answer.text(), "text/xml");
const time = (iso) => `${iso.slice(0, 19).replace("T", " ")} UTC`;

export default function files(query) {
  return view((again) => (query.get("bucket") ? folder(query, again) : overview(again)));
}

/** Sends an S3 request. Slashes in the key are encoded, so that the browser keeps `a/../b`. */
async function s3(method, bucket, { key = "", query = {}, body } = {}) {
  if (key === "." || key === "..") throw new Error("a browser cannot address this key");
  const path = [bucket, key].filter(Boolean).map(encodeURIComponent).join("/");
  const target = `/v1/files/s3/${path}?${new URLSearchParams(query)}`;
  const answer = await fetch(target, { method, body, headers: loginHeaders() });
  if (answer.ok) return answer;
  const message = text(await parse(answer), "Message");
  throw new Refused(answer.status, message || `the node answered ${answer.status}`);
}

async function overview(again) {
  const buckets = all(await parse(await s3("GET", "")), "Bucket").map((entry) => {
    const bucket = text(entry, "Name");
    const remove = () => ({
      cli: `underpin fs rb ${url(bucket)}`,
      run: () => s3("DELETE", bucket),
    });
    return [
      h("a", { href: address({ bucket }), class: "data" }, bucket),
      time(text(entry, "CreationDate")),
      button("Delete", remove, { confirm: `Delete the empty bucket ${bucket}?`, then: again }),
    ];
  });
  const name = h("input", { required: true, minlength: 3, maxlength: 63 });
  const create = () => ({
    cli: `underpin fs mb ${url(name.value)}`,
    run: () => s3("PUT", name.value),
  });
  return [
    h("h1", {}, "Files"),
    buckets.length > 0
      ? table(["bucket", "created", "action"], buckets)
      : h("p", { class: "faint" }, "There are no buckets that you may see."),
    form("Create bucket", [label("Name", name)], create, { then: again }),
    // Asking for the status starts the store's background tasks, which an unused store spares.
    buckets.length > 0 && (await capacity(again)),
  ];
}

async function capacity(again) {
  const status = await ask("/v1/files/status").catch((error) => error);
  if (status instanceof Error) return h("p", { class: "faint" }, status.message);
  const rows = status.nodes.map((node) => [
    `n${node.id}`,
    node.reachable ? (node.draining ? "draining" : "up") : h("span", { class: "bad" }, "down"),
    ...[node.live_bytes, node.volume_bytes, node.free_bytes].map(size),
  ]);
  const [tone, health] = status.unavailable_blobs > 0
    ? ["bad", `${status.unavailable_blobs} uploads may be unreadable until more nodes are up.`]
    : status.degraded_blobs > 0
      ? ["poor", `${status.degraded_blobs} uploads lack some redundancy.`]
      : ["good", "The last check found no file that lacks redundancy."];
  return [
    h("h2", {}, "Capacity and repair"),
    h("p", { class: tone }, health, status.checking && " A check is under way."),
    table(["node", "state", "stored", "with garbage", "free"], rows),
    lookAgain(again),
  ];
}

async function folder(params, again) {
  const [bucket, prefix] = [params.get("bucket"), params.get("prefix") ?? ""];
  const query = {
    "list-type": 2,
    "encoding-type": "url",
    "max-keys": PAGE_KEYS,
    "continuation-token": params.get("after") ?? "",
    delimiter: "/",
    prefix,
  };
  const page = await parse(await s3("GET", bucket, { query }));
  const folders = all(page, "CommonPrefixes").map((entry) => {
    const inner = decodeURIComponent(text(entry, "Prefix"));
    const href = address({ bucket, prefix: inner });
    return [h("a", { href, class: "data" }, line(inner.slice(prefix.length))), null, null, null];
  });
  const objects = all(page, "Contents").map((entry) => object(bucket, prefix, entry, again));
  const after = text(page, "NextContinuationToken");
  return [
    h("h1", {}, trail(bucket, prefix)),
    folders.length + objects.length > 0
      ? table(["name", "size", "modified", "actions"], [...folders, ...objects])
      : h("p", { class: "faint" }, "There are no objects here."),
    after !== "" && h("p", {}, h("a", { href: address({ bucket, prefix, after }) }, "Next page")),
    upload(bucket, prefix, again),
  ];
}

function trail(bucket, prefix) {
  const names = prefix.split("/").slice(0, -1);
  const link = (name, inner) => [" / ", h("a", { href: address({ bucket, prefix: inner }) }, name)];
  return [
    h("a", { href: "#/files" }, "Files"),
    link(line(bucket), ""),
    names.map((name, at) => link(line(name), `${names.slice(0, at + 1).join("/")}/`)),
  ];
}

function object(bucket, prefix, entry, again) {
  const key = decodeURIComponent(text(entry, "Key"));
  const name = key.slice(prefix.length) || key;
  const download = () => ({
    cli: `underpin fs cp ${url(bucket, key)} .`,
    run: async () => save(await (await s3("GET", bucket, { key })).blob(), name),
  });
  const remove = () => ({
    cli: `underpin fs rm ${url(bucket, key)}`,
    run: () => s3("DELETE", bucket, { key }),
  });
  return [
    { data: line(name) },
    size(Number(text(entry, "Size"))),
    time(text(entry, "LastModified")),
    h("div", { class: "row" },
      button("Download", download),
      button("Delete", remove, { confirm: `Delete ${line(key)}?`, then: again })),
  ];
}

function upload(bucket, prefix, again) {
  const chooser = h("input", { type: "file", multiple: true, required: true });
  const plan = () => ({
    cli: [...chooser.files]
      .map((file) => `underpin fs cp ${quoted(`./${file.name}`)} ${url(bucket, prefix)}`)
      .join("; "),
    run: async () => {
      for (const body of chooser.files) await s3("PUT", bucket, { key: prefix + body.name, body });
    },
  });
  return form("Upload", [label("Files", chooser)], plan, { then: again });
}

/** A blob's address has the page's origin, so its type must be one that never runs. */
function save(bytes, name) {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

function size(bytes) {
  if (bytes === null) return null;
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), UNITS.length - 1);
  return `${(bytes / 1024 ** power).toFixed(power === 0 ? 0 : 1)} ${UNITS[power]}`;
}
