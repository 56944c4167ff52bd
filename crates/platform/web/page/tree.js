// The coordination tree: a node, its children a page at a time, its data.

import { CHANGED, button, checked, form, tree as plan } from "./action.js";
import * as api from "./api.js";
import { field, h, label, line } from "./dom.js";
import { firstPattern } from "./permissions.js";
import { redraw, trouble } from "./view.js";

const link = (path) => `#/tree?${new URLSearchParams({ path })}`;
const below = (path, name) => (path === "/" ? `/${name}` : `${path}/${name}`);

export default function tree(at) {
  const path = at.get("path") ?? (firstPattern("TV")?.replace(/\/?[*?[].*$/s, "") || "/");
  const left = h("section", { "aria-label": "Children" });
  const right = h("section", { "aria-label": "Node" });
  const load = async () => {
    try {
      const node = await api.tree({ get: path });
      left.replaceChildren(children(path, node));
      redraw(right, h("div", {}, about(path, node, load)));
    } catch (error) {
      left.replaceChildren(trouble(error));
      right.replaceChildren();
    }
  };
  load();
  return h("div", {}, h("h1", {}, "Coordination tree"), h("h2", { class: "mono" }, steps(path)), h("div", { class: "split" }, left, right));
}

/** The way to a node, each step a link. */
function steps(path) {
  const names = path.split("/").filter((name) => name !== "");
  const links = names.map((name, at) => h("a", { href: link(`/${names.slice(0, at + 1).join("/")}`) }, line(name)));
  return [h("a", { href: link("/"), "aria-label": "the root" }, "/"), links.flatMap((it, at) => (at ? [" / ", it] : [" ", it]))];
}

function children(path, first) {
  const list = h("ul", { class: "list" });
  const said = h("span", { class: "faint", role: "status" });
  const more = h("button", { type: "button" }, "More");
  let last = "";
  const draw = (page) => {
    list.append(...page.children.map((name) =>
      h("li", {}, h("a", { href: link(below(path, name)) }, h("span", { class: "mono" }, line(name))))));
    last = page.children.at(-1) ?? last;
    more.hidden = !page.more;
    list.hidden = list.childElementCount === 0;
    said.textContent = `${list.childElementCount} of ${first.stat.numChildren.toLocaleString("en")} children`;
  };
  more.addEventListener("click", async () => {
    try {
      draw(await api.tree({ get: path, after: last, count: 1000 }));
    } catch (error) {
      said.textContent = error.message;
    }
  });
  draw(first);
  return h("div", {}, list, h("div", { class: "row" }, more, said));
}

function about(path, { data, stat }, load) {
  const edited = field(data, { large: true });
  const [name, fresh] = [h("input", { required: true }), field("")];
  const owner = stat.ephemeralOwner === "0" ? "" : `; it lasts as long as session 0x${BigInt.asUintN(64, BigInt(stat.ephemeralOwner)).toString(16)}`;
  const parent = path.slice(0, path.lastIndexOf("/")) || "/";
  // A node that was created again has the version 0 again.
  const ifSame = (change) => checked(change, async () => (await api.tree({ get: path })).stat.czxid === stat.czxid, CHANGED);
  return [
    h("p", { class: "faint" }, `version ${stat.version}${stat.mtime ? `, changed ${new Date(stat.mtime).toLocaleString()}` : ""}${owner}`),
    form("Save", label("Data", edited.nodes, "wide"), () =>
      ifSame(plan({ set: path, data: edited.word, version: stat.version }, ["set", path, edited.word, "--version", stat.version])), { then: load }),
    form("Create a child", [label("Name", name), label("Data", fresh.nodes, "wide")], () => {
      const child = below(path, name.value);
      return plan({ create: child, data: fresh.word }, ["create", child, fresh.word]);
    }, { then: load }),
    path !== "/" && h("div", { class: "row" },
      button("Delete this node", () => ifSame(plan({ delete: path, version: stat.version }, ["rm", path, "--version", stat.version])), {
        confirm: `Delete ${line(path)}?`,
        then: () => (location.hash = link(parent)),
      })),
  ];
}
