// A link with which anybody can download an object for a while. The browser signs it with AWS's
// Signature Version 4, so the secret is sent nowhere.

import { form, quoted } from "./action.js";
import { redis } from "./api.js";
import { h, label, line } from "./dom.js";
import { url } from "./files-s3.js";
import { choice, note } from "./widgets.js";

const LIFETIMES = { 600: "10 minutes", 3600: "1 hour", 86400: "1 day", 604800: "7 days" };
/** Nodes accept any region. */
const REGION = "us-east-1";

const utf8 = (text) => new TextEncoder().encode(text);
const hex = (bytes) => Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
const encoded = (text) => encodeURIComponent(text).replace(/[!'()*]/g, (it) => `%${it.charCodeAt(0).toString(16).toUpperCase()}`);

export async function sharer(bucket, key) {
  const port = /^s3_port:(\d+)/m.exec(await redis(["INFO", "server"]).catch(() => ""))?.[1];
  const endpoint = h("input", { type: "url", required: true, value: port && `${location.protocol}//${location.hostname}:${port}` });
  const id = h("input", { required: true, autocomplete: "off", spellcheck: "false" });
  const secret = h("input", { type: "password", required: true, autocomplete: "off" });
  const [lifetime, result] = [choice(LIFETIMES, "3600"), h("div", { role: "status" })];
  const plan = () => ({
    cli: `aws s3 presign ${url(bucket, key)} --expires-in ${lifetime.value} --endpoint-url ${quoted(endpoint.value)}`,
    run: () => presign(new URL(endpoint.value), `/${bucket}/${key}`, id.value.trim(), secret.value.trim(), lifetime.value),
  });
  return [
    h("h2", {}, `Link to ${line(key)}`),
    note("Anybody who has the link can download the object as the user of the ", h("a", { href: "#/users?part=keys" }, "access key"),
      ", until the link expires or the key is deleted. The page does not check the key."),
    form("Create link", [label("S3 endpoint", endpoint), label("Access key", id), label("Secret", secret), label("Expires after", lifetime)],
      plan, { then: (link) => result.replaceChildren(h("textarea", { readonly: true, rows: 4, "aria-label": "Link" }, link)) }),
    result,
  ];
}

async function presign({ origin, host }, path, id, secret, seconds) {
  if (!crypto.subtle) throw new Error("Browsers sign only on pages that use HTTPS or localhost. Run this command instead.");
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const scope = [time.slice(0, 8), REGION, "s3", "aws4_request"];
  const query = Object.entries({
    Algorithm: "AWS4-HMAC-SHA256", Credential: [id, ...scope].join("/"), Date: time, Expires: seconds, SignedHeaders: "host",
  }).map(([name, value]) => `X-Amz-${name}=${encoded(value)}`).join("&");
  const target = path.split("/").map(encoded).join("/");
  const request = ["GET", target, query, `host:${host}`, "", "host", "UNSIGNED-PAYLOAD"].join("\n");
  const signed = ["AWS4-HMAC-SHA256", time, scope.join("/"), hex(await crypto.subtle.digest("SHA-256", utf8(request)))].join("\n");
  let signature = utf8(`AWS4${secret}`);
  for (const text of [...scope, signed]) {
    const key = await crypto.subtle.importKey("raw", signature, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    signature = await crypto.subtle.sign("HMAC", key, utf8(text));
  }
  return `${origin}${target}?${query}&X-Amz-Signature=${hex(signature)}`;
}
