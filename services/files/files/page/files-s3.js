// What the scripts of the Files tab share: S3 requests, the XML of their answers, and downloads.

import { button, quoted } from "./action.js";
import { NO_ANSWER, Refused, fetched, located, loginHeaders } from "./api.js";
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
const xmlOf = (body) => new DOMParser().parseFromString(body, "text/xml");
const parse = async (answer) => xmlOf(await answer.text());

/** The AWS command line for what `underpin fs` does not do. */
export const s3api = (verb, flags) =>
  `aws s3api ${verb} ${Object.entries(flags).map(([flag, value]) => `--${flag}=${quoted(value)}`).join(" ")}`;

/** Slashes in the key are encoded, so that the browser keeps `a/../b`. */
function pathOf(bucket, key, query = {}) {
  if (key === "." || key === "..") throw new Error("a browser cannot address this key");
  // The server would take the rest of such a name for a key.
  if (bucket?.includes("/")) throw new Error(`"${bucket}" is not the name of a bucket; expected one without a slash.`);
  return `/v1/files/s3/${[bucket, key].filter(Boolean).map(encodeURIComponent).join("/")}?${new URLSearchParams(query)}`;
}

function refusal(status, body) {
  const error = xmlOf(body);
  return Object.assign(new Refused(status, text(error, "Message") || `the node answered ${status}`), { code: text(error, "Code") });
}

/** Sends an S3 request. One that moves an object's bytes may take any time, and has the `signal` null. */
export async function s3(method, bucket, { key = "", query, headers = {}, body, signal } = {}) {
  const answer = await fetched(pathOf(bucket, key, query), { method, body, headers: { ...headers, ...loginHeaders() }, signal });
  if (answer.ok) return answer;
  throw refusal(answer.status, await answer.text());
}

/** Stores an object. Unlike `fetch`, it can tell `progress` how many bytes it has sent. */
export const put = (bucket, key, body, headers, progress) => new Promise((done, failed) => {
  const request = new XMLHttpRequest();
  request.open("PUT", located(pathOf(bucket, key)));
  for (const header of Object.entries({ ...headers, ...loginHeaders() })) request.setRequestHeader(...header);
  request.upload.onprogress = (event) => progress(event.loaded);
  request.onload = () => (request.status === 200 ? done() : failed(refusal(request.status, request.responseText)));
  request.onerror = () => failed(new Refused(0, NO_ANSWER));
  request.send(body);
});

/** Gets a document, such as a listing. Parameters that are null are left out. */
export async function read(bucket, query = {}) {
  return parse(await s3("GET", bucket, { query: Object.entries(query).filter(([, value]) => value !== null) }));
}

/** Copies an object inside its bucket. A copy can fail after its answer has begun with 200. */
export async function copy(bucket, key, source) {
  const answer = await parse(await s3("PUT", bucket, { key, headers: { "x-amz-copy-source": source }, signal: null }));
  if (answer.documentElement.localName === "Error") throw new Error(text(answer, "Message"));
}

/** A button that saves an object, or one of its versions. */
export function download(bucket, key, versionId) {
  const name = key.split("/").at(-1) || key;
  return button("Download", () => ({
    cli: versionId ? `${s3api("get-object", { bucket, key, "version-id": versionId })} ${quoted(`./${name}`)}` : `underpin fs cp ${url(bucket, key)} .`,
    run: async () => save(await (await s3("GET", bucket, { key, query: versionId ? { versionId } : {}, signal: null })).blob(), name),
  }));
}

/** A blob's address has the page's origin, so its type must be one that never runs. */
function save(bytes, name) {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
