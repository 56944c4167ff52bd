// Adding to a bucket: uploads, each with its progress and its outcome, and folders, which can also be deleted.

import { button, form, quoted } from "./action.js";
import { h, label, line, table } from "./dom.js";
import { all, decoded, put, read, s3, s3api, text, url } from "./files-s3.js";
import { counted, size } from "./format.js";
import { address, badge, go } from "./widgets.js";

const ONLY_NEW = { "If-None-Match": "*" };

export function uploader(bucket, prefix, again) {
  const chooser = h("input", { type: "file", multiple: true, required: true });
  const [replaces, report] = [h("input", { type: "checkbox" }), h("div", { id: "uploads" })];
  const run = async () => {
    const [files, headers] = [[...chooser.files], replaces.checked ? {} : ONLY_NEW];
    const states = files.map(() => h("span", {}, "waiting"));
    report.replaceChildren(table(["file", "size", "upload"], files.map((file, at) => [{ data: line(file.name) }, size(file.size), states[at]])));
    let failures = 0;
    for (const [at, file] of files.entries()) failures += Number(!(await upload(bucket, prefix + file.name, file, headers, states[at])));
    await again();
    report.scrollIntoView({ block: "nearest" });
    if (failures > 0) throw new Error(`Not uploaded: ${failures} of ${counted(files.length, "file")}.`);
  };
  const plan = () => ({ cli: [...chooser.files].map((file) => `underpin fs cp ${quoted(`./${file.name}`)} ${url(bucket, prefix)}`).join("; "), run });
  return [form("Upload", [label("Files", [chooser, h("label", { class: "check" }, replaces, "Replace existing objects")])], plan), report];
}

/** Shows in `state` how far an upload is, and resolves to whether it has succeeded. */
async function upload(bucket, key, file, headers, state) {
  const bar = h("progress", { max: file.size, value: 0, "aria-label": `Upload of ${line(file.name)}` });
  state.replaceChildren(bar);
  try {
    await put(bucket, key, file, headers, (bytes) => (bar.value = bytes));
    state.replaceChildren(badge("uploaded", "good"));
    return true;
  } catch (error) {
    const why = error.status === 412 ? 'It exists. To overwrite it, select "Replace existing objects".' : error.message;
    state.replaceChildren(badge("not uploaded", "bad"), ` ${why}`);
    return false;
  }
}

/** S3 has no folders. An empty object whose key ends with a slash stands for one. */
export function folderMaker(bucket, prefix) {
  const name = h("input", { required: true, pattern: "[^\\/]+", title: "A name without a slash" });
  const key = () => `${prefix}${name.value}/`;
  const plan = () => ({ cli: s3api("put-object", { bucket, key: key() }), run: () => s3("PUT", bucket, { key: key(), body: "" }) });
  return form("Create folder", [label("Folder", name)], plan, { then: () => go(address("files", { bucket, prefix: key() })) });
}

/** Deletes the object that stands for a folder. Any other object below it would keep the folder in place. */
export function folderRemover(bucket, key) {
  const ensureEmpty = async () => {
    // A page may have no keys although more follow, if it has passed over many delete markers.
    for (let token = null; token !== "";) {
      const page = await read(bucket, { "list-type": 2, "encoding-type": "url", "max-keys": 2, "continuation-token": token, prefix: key });
      if (all(page, "Contents").some((entry) => decoded(entry, "Key") !== key)) {
        throw new Error(`The folder is not empty. Delete its objects first, or all at once with: underpin fs rm --recursive ${url(bucket, key)}`);
      }
      token = text(page, "NextContinuationToken");
    }
  };
  const plan = () => ({ cli: s3api("delete-object", { bucket, key }), run: () => ensureEmpty().then(() => s3("DELETE", bucket, { key })) });
  const confirm = () => ensureEmpty().then(() => `Delete the empty folder ${line(key)}?`);
  return button("Delete", plan, { confirm, then: () => go(address("files", { bucket, prefix: key.replace(/[^/]*\/$/, "") })) });
}
