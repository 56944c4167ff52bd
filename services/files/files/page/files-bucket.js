// A bucket's settings: versioning, quota and policy. Each needs a permission of its own, so each fails alone.

import { button, form, quoted } from "./action.js";
import { ask } from "./api.js";
import { h, label } from "./dom.js";
import { size } from "./format.js";
import { read, s3, s3api, text, url } from "./files-s3.js";
import { view } from "./view.js";
import { note } from "./widgets.js";

const GIB = 2 ** 30;

export function settings(bucket) {
  const section = (title, draw) => [h("h2", {}, title), view((again) => draw(bucket, again))];
  return [
    section("Versioning", versioning), section("Quota", quota), section("Policy", policy),
    note("Clients sign their requests with ", h("a", { href: "#/users?part=keys" }, "access keys"), "."),
  ];
}

async function versioning(bucket, then) {
  const status = text(await read(bucket, { versioning: "" }), "Status");
  const [verb, wanted, confirm] = status === "Enabled"
    ? ["Suspend", "Suspended", "Suspend versioning? From then on, what is written can be overwritten and deleted without a trace."]
    : ["Enable", "Enabled", "Enable versioning? It can be suspended later, but not turned off."];
  const plan = () => ({
    cli: s3api("put-bucket-versioning", { bucket, "versioning-configuration": `Status=${wanted}` }),
    run: () => s3("PUT", bucket, { query: { versioning: "" }, body: `<VersioningConfiguration><Status>${wanted}</Status></VersioningConfiguration>` }),
  });
  return h("div", { class: "row" }, `Versioning is ${status.toLowerCase() || "off"}.`, button(verb, plan, { confirm, then }));
}

async function quota(bucket, then) {
  const path = `/v1/files/quotas/${encodeURIComponent(bucket)}`;
  const found = await ask(path);
  const limit = h("input", { type: "number", min: 0, step: "any", placeholder: "none", value: found && found.bytes / GIB });
  const plan = () => {
    const bytes = limit.value === "" ? null : Math.round(limit.value * GIB);
    return { cli: `underpin fs quota ${url(bucket)} ${quoted(bytes ?? "none")}`, run: () => ask(path, { bytes }, "PUT") };
  };
  return [
    h("p", {}, found ? `${size(found.used_bytes)} of ${size(found.bytes)} are used.` : "The bucket has no quota.", found?.counting && " Its objects are still being counted."),
    form("Set quota", [label("Limit in GiB", limit)], plan, { then }),
  ];
}

async function policy(bucket, then) {
  const query = { policy: "" };
  const stored = await s3("GET", bucket, { query }).then((answer) => answer.text(), (error) => {
    if (error.code !== "NoSuchBucketPolicy") throw error;
    return "";
  });
  const editor = h("textarea", { class: "large", required: true, spellcheck: "false", placeholder: "The bucket has no policy." }, stored);
  const save = () => ({ cli: s3api("put-bucket-policy", { bucket, policy: editor.value }), run: () => s3("PUT", bucket, { query, body: editor.value }) });
  const remove = () => ({ cli: s3api("delete-bucket-policy", { bucket }), run: () => s3("DELETE", bucket, { query }) });
  return [
    form("Save policy", [label("Policy in JSON", editor, "wide")], save, { confirm: "Replace the policy? It can make objects public, or lock users out.", then }),
    stored !== "" && button("Delete policy", remove, { confirm: "Delete the policy? What it allows and what it denies both end.", then }),
  ];
}
