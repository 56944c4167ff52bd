// The Schemas tab: the subjects, and one subject's versions with their differences.

import { ask } from "./api.js";
import { h, line, table } from "./dom.js";
import { lookAgain, view } from "./view.js";
import { heading } from "./widgets.js";

const PAGE = 200;
const TONES = { "+": "good", "-": "bad" };

const address = (query) => `#/schemas?${new URLSearchParams(query)}`;

export default function schemas(query) {
  return view((again) => (query.has("subject") ? detail(query, again) : list(query, again)));
}

schemas.search = {
  "Schema subjects": async () => (await call("/subjects")).map((subject) => [subject, address({ subject })]),
};

/** Calls the API, and turns its JSON errors into their messages. */
async function call(target) {
  try {
    const answer = await ask(target);
    return typeof answer === "string" ? JSON.parse(answer) : answer;
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).message;
    throw error;
  }
}

async function list(query, again) {
  const offset = Number(query.get("offset") ?? 0);
  const subjects = await call(`/v1/schemas?${new URLSearchParams({ offset, limit: PAGE })}`);
  const rows = subjects.map((it) => [
    h("a", { href: address({ subject: it.subject }), class: "data" }, line(it.subject)),
    it.versions,
    it.deleted ? "deleted" : it.latest,
    it.id,
  ]);
  return [
    heading("Schemas", lookAgain(again)),
    rows.length > 0
      ? table(["subject", "versions", "latest version", "id"], rows)
      : h("p", { class: "faint" }, "There are no schemas. See underpin schema register."),
    rows.length === PAGE
      && h("p", {}, h("a", { href: address({ offset: offset + PAGE }) }, "Next page")),
  ];
}

async function detail(query, again) {
  const subject = query.get("subject");
  const diff = await call(`/v1/schemas/${encodeURIComponent(subject)}/diff?${query}`);
  const rows = diff.versions.toReversed().map(({ version, id, deleted }) => [
    h("a", { href: address({ subject, to: version }) }, `version ${version}`),
    id,
    deleted ? "deleted" : "",
    version !== diff.to
      && h("a", { href: address({ subject, from: version, to: diff.to }) },
        `compare with ${diff.to}`),
  ]);
  const same = diff.from === diff.to;
  return [
    h("p", {}, h("a", { href: "#/schemas" }, "All subjects")),
    heading(line(subject), lookAgain(again)),
    h("p", {}, `${diff.schemaType}, compatibility ${diff.compatibility}, mode ${diff.mode}`),
    h("h2", {}, same ? `Version ${diff.to}` : `From version ${diff.from} to ${diff.to}`),
    !same && verdict(diff.backward, diff.to, diff.from),
    !same && verdict(diff.forward, diff.from, diff.to),
    h("pre", {}, diff.lines.map((text) => h("span", { class: TONES[text[0]] }, `${text}\n`))),
    h("h2", {}, "Versions"),
    table(["version", "id", "state", "differences"], rows),
  ];
}

function verdict(problems, reader, writer) {
  const [tone, verb] = problems.length === 0 ? ["good", "can"] : ["bad", "cannot"];
  return h("p", {},
    h("span", { class: tone }, `Version ${reader} ${verb} read data of version ${writer}. `),
    problems.map(line).join("; "));
}
