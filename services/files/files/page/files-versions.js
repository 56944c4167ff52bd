// What a bucket stores besides its current objects: older versions, delete markers and incomplete uploads.

import { CHANGED, button, checked } from "./action.js";
import { h, line, table } from "./dom.js";
import { size, utc } from "./format.js";
import { PAGE_KEYS, all, copy, decoded, download, link, read, s3, s3api, text } from "./files-s3.js";
import { badge, here, note } from "./widgets.js";

const nextPage = (page, markers) => text(page, "IsTruncated") === "true" && h("p", {}, h("a", { href: here(markers) }, "Next page"));

/** The versions of all keys with a prefix, also those in its folders. */
export async function versions(bucket, prefix, query, again) {
  const page = await read(bucket, {
    versions: "", prefix, "encoding-type": "url", "max-keys": PAGE_KEYS,
    "key-marker": query.get("after"), "version-id-marker": query.get("after-id"),
  });
  // S3 lists the two kinds apart. A stable sort puts each key's together, with the current one first.
  const entries = [...all(page, "Version"), ...all(page, "DeleteMarker")].map((entry) => ({
    key: decoded(entry, "Key"), id: text(entry, "VersionId"), isLatest: text(entry, "IsLatest") === "true",
    isMarker: entry.localName === "DeleteMarker", bytes: text(entry, "Size"), modified: text(entry, "LastModified"),
  })).sort((one, other) => (one.key < other.key ? -1 : Number(one.key > other.key)) || other.isLatest - one.isLatest
    || other.modified.localeCompare(one.modified));
  const keepsAll = await read(bucket, { versioning: "" }).then((it) => text(it, "Status") === "Enabled", () => false);
  const row = (entry) => versionRow(bucket, entry, keepsAll, again);
  return [
    entries.length > 0 ? table(["key", "version", "state", "size", "modified", "actions"], entries.map(row))
      : note("There are no versions here."),
    nextPage(page, { after: decoded(page, "NextKeyMarker"), "after-id": text(page, "NextVersionIdMarker") }),
  ];
}

function versionRow(bucket, { key, id, isLatest, isMarker, bytes, modified }, keepsAll, then) {
  const remove = () => checked({
    cli: s3api("delete-object", { bucket, key, "version-id": id }),
    run: () => s3("DELETE", bucket, { key, query: { versionId: id } }),
  }, async () => id !== "null" || !(await isReplaced(bucket, key, isMarker, modified)), CHANGED);
  const restore = () => ({
    cli: s3api("copy-object", { bucket, key, "copy-source": `${bucket}/${key}?versionId=${id}` }),
    run: () => copy(bucket, key, `${bucket}/${encodeURIComponent(key)}?versionId=${encodeURIComponent(id)}`),
  });
  const question = isMarker ? `Remove this delete marker of ${line(key)}?${isLatest ? " The version before it becomes the current one." : ""}`
    : `Delete this version of ${line(key)} permanently?`;
  const loss = keepsAll ? "" : ' Unless versioning is enabled, that permanently replaces its version "null".';
  return [
    { data: line(key) }, { data: id },
    isMarker ? badge("delete marker", isLatest ? "poor" : "faint") : isLatest ? badge("current", "good") : badge("older", "faint"),
    isMarker ? null : size(bytes), utc(modified),
    h("div", { class: "row" },
      !isMarker && download(bucket, key, id),
      !isMarker && !isLatest && button("Restore", restore, { confirm: `Make a copy of this version the current ${line(key)}?${loss}`, then }),
      button(isMarker ? "Remove" : "Delete", remove, { confirm: question, then })),
  ];
}

/** Whether a later write has taken the ID "null", which each one does while versioning is suspended. It is then among the newest. */
async function isReplaced(bucket, key, isMarker, modified) {
  const page = await read(bucket, { versions: "", prefix: key, "encoding-type": "url" });
  const now = [...all(page, "Version"), ...all(page, "DeleteMarker")].find((it) => decoded(it, "Key") === key && text(it, "VersionId") === "null");
  return now !== undefined && ((now.localName === "DeleteMarker") !== isMarker || text(now, "LastModified") !== modified);
}

/** The multipart uploads with a prefix that were neither completed nor aborted. */
export async function uploads(bucket, prefix, query, again) {
  const page = await read(bucket, {
    uploads: "", prefix, "encoding-type": "url", "max-uploads": PAGE_KEYS,
    "key-marker": query.get("after"), "upload-id-marker": query.get("after-id"),
  });
  const row = (entry) => {
    const [key, uploadId] = [decoded(entry, "Key"), text(entry, "UploadId")];
    const abort = () => ({
      cli: s3api("abort-multipart-upload", { bucket, key, "upload-id": uploadId }),
      run: () => s3("DELETE", bucket, { key, query: { uploadId } }),
    });
    return [{ data: line(key) }, { data: uploadId }, utc(text(entry, "Initiated")),
      button("Abort", abort, { confirm: `Abort the upload of ${line(key)} and delete its parts? A client that still uploads it fails.`, then: again })];
  };
  const rows = all(page, "Upload").map(row);
  return [
    rows.length > 0 ? table(["key", "upload", "started", "actions"], rows) : note("There are no incomplete uploads here."),
    nextPage(page, { after: decoded(page, "NextKeyMarker"), "after-id": text(page, "NextUploadIdMarker") }),
  ];
}

/** What to say of a folder that has no current object. It may still take space, and keep its bucket from being deleted. */
export async function emptiness(bucket, prefix, find) {
  const has = (query, ...names) => read(bucket, { ...query, prefix: prefix + find, "encoding-type": "url" })
    .then((page) => names.some((name) => all(page, name).length > 0), () => false);
  const [hasVersions, hasUploads] = await Promise.all([
    has({ versions: "", "max-keys": 1 }, "Version", "DeleteMarker"), has({ uploads: "", "max-uploads": 1 }, "Upload"),
  ]);
  return [
    note("There are no current objects here."),
    hasVersions && h("p", {}, "Older versions or delete markers are still stored. ", link({ bucket, prefix, find, part: "versions" }, "Show the versions")),
    hasUploads && h("p", {}, "Incomplete uploads are still stored. ", link({ bucket, prefix, find, part: "uploads" }, "Show the uploads")),
  ];
}
