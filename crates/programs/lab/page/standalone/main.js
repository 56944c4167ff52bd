// Shows the lab without a node's web page around it.

import lab from "./lab.js";

function show() {
  const query = new URLSearchParams(location.hash.split("?")[1] ?? "");
  document.querySelector("main").replaceChildren(lab(query));
}

addEventListener("hashchange", show);
show();
