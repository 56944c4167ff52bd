// What the scripts of the Files tab share: S3 requests, the XML of their answers, and downloads.

import { button, quoted } from "./action.js";
import { Refused, located, loginHeaders } from "./api.js";
import { h } from "./dom.js";
import { address } from "./widgets.js";

/** So many keys are listed at a time. */
export const PAGE_KEYS = 200;

export const url = (bucket, key = "") => quoted(`s3://${bucket}/${key}`);
export const link = (query, name) => h("a", { href: address("files", query), class: "data" }, name);
export const all = (xml, name) => [...xml.getElementsByTagName(name)];
export const text = (xml, name) => all(xml, name)[0]?.textContent ?? "";
/** A key or prefix in a listing that was asked for with `encoding-type=url`. */
export const decoded = (xml, name) => decodeURIComponent(text(xml, name));
const parse = async (answer) => new DOMParser().parseFromString(await answer.text(), "text/xml");

/** The AWS command line for what `underpin fs` does not do. */
export const s3api = (verb, flags) =>
  `aws s3api ${verb} ${Object.entries(flags).map(([flag, value]) => `--${flag}=${quoted(value)}`).join(" ")}`;

/** Sends an S3 request. Slashes in the key are encoded, so that the browser keeps `a/../b`. */
export async function s3(method, bucket, { key = "", query = {}, headers = {}, body } = {}) {
  if (key === "." || key === "..") throw new Error("a browser cannot address this key");
  // The server would take the rest of such a name for a key.
  if (bucket?.includes("/")) throw new Error(`"${bucket}" is not the name of a bucket; expected one without a slash.`);
  const path = [bucket, key].filter(Boolean).map(encodeURIComponent).join("/");
  const target = `/v1/files/s3/${path}?${new URLSearchParams(query)}`;
  const answer = await fetch(located(target), { method, body, headers: { ...headers, ...loginHeaders() } });
  if (answer.ok) return answer;
  const error = await parse(answer);
  const message = text(error, "Message") || `the node answered ${answer.status}`;
  throw Object.assign(new Refused(answer.status, message), { code: text(error, "Code") });
}

/** Gets a document, such as a listing. Parameters that are null are left out. */
export async function read(bucket, query = {}) {
  return parse(await s3("GET", bucket, { query: Object.entries(query).filter(([, value]) => value !== null) }));
}

/** Copies an object inside its bucket. A copy can fail after its answer has begun with 200. */
export async function copy(bucket, key, source) {
  const answer = await parse(await s3("PUT", bucket, { key, headers: { "x-amz-copy-source": source } }));
  if (answer.documentElement.localName === "Error") throw new Error(text(answer, "Message"));
}

/** A button that saves an object, or one of its versions. */
export function download(bucket, key, versionId) {
  const name = key.split("/").at(-1) || key;
  return button("Download", () => ({
    cli: versionId ? `${s3api("get-object", { bucket, key, "version-id": versionId })} ${quoted(`./${name}`)}` : `underpin fs cp ${url(bucket, key)} .`,
    run: async () => save(await (await s3("GET", bucket, { key, query: versionId ? { versionId } : {} })).blob(), name),
  }));
}

/** A blob's address has the page's origin, so its type must be one that never runs. */
function save(bytes, name) {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
