// Ids: the namespaces, new ids, and what an id says.

import { button, form, redis as plan } from "./action.js";
import * as api from "./api.js";
import { h, label, line, shown, table } from "./dom.js";
import { trouble } from "./view.js";

const WORDS = {
  "Snowflake IDs": ["SNOWFLAKE"],
  "Snowflake IDs of 53 bits, for JavaScript": ["SNOWFLAKE", "LAYOUT", "javascript"],
  "Ranges of numbers": ["RANGES"],
  "Numbers without gaps, one after the other": ["RANGES", "STRICT"],
};

export default function ids() {
  const list = h("div");
  const told = h("pre", { role: "status" });
  const load = async () => {
    try {
      const names = await api.redis(["ID.NAMES"]);
      // It is made when its first id is asked for.
      const fresh = !names.includes("default");
      const infos = await api.each(names.map((name) => ["ID.INFO", name]));
      const about = ([first, number, , other]) =>
        first === "next" ? `numbers${other ? ", strict" : ""}; the next is ${number}` : `Snowflake; ${number} of ${other} workers in use`;
      const next = (name) => button("New ID", () => plan(["ID.NEXT", name]), {
        label: `New ID of ${line(name)}`, then: (id) => { told.textContent = String(id); },
      });
      const rows = names.map((name, at) => [{ data: name }, Array.isArray(infos[at]) ? about(infos[at]) : shown(infos[at]), next(name)]);
      if (fresh) rows.unshift(["default", "Snowflake; not used yet", next("default")]);
      list.replaceChildren(table(["namespace", "what", ""], rows));
    } catch (error) {
      list.replaceChildren(trouble(error));
    }
  };
  load();
  const [id, space, fresh] = [h("input", { inputmode: "numeric", required: true }), h("input", { value: "default", required: true }), h("input", { required: true })];
  const kind = h("select", {}, Object.keys(WORDS).map((name) => h("option", {}, name)));
  const explain = (parts) => {
    const ms = Number(parts[1]);
    told.textContent = `made ${new Date(ms).toISOString()}, epoch ${parts[3]}, worker ${parts[5]}, number ${parts[7]} of its time`;
  };
  return h("div", {}, h("h1", {}, "IDs"), list, told,
    h("h2", {}, "Decode an ID"),
    form("Explain", [label("ID", id), label("Namespace", space)], () => plan(["ID.EXPLAIN", space.value, id.value]), { then: explain }),
    h("h2", {}, "New namespace"),
    form("Create", [label("Name", fresh), label("Kind", kind)], () => plan(["ID.CREATE", fresh.value, ...WORDS[kind.value]]), { then: load }));
}
