// Who uses the page: the form that asks, and the button in the header.

import * as api from "./api.js";
import { h, label, line } from "./dom.js";

/** Asks for a user and its password. The page is loaded anew, so nothing stays of what another user saw. */
export default function login(why) {
  const user = h("input", { autocomplete: "username", autocapitalize: "off", spellcheck: "false", placeholder: "default", value: api.user() });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true });
  const enter = (event) => {
    event.preventDefault();
    api.login(user.value.trim() || "default", password.value);
    location.reload();
  };
  queueMicrotask(() => (user.value ? password : user).focus());
  return h("div", {}, h("h1", {}, "Log in"), h("p", { role: "alert" }, why),
    h("form", { id: "login", onsubmit: enter }, label("User", user), label("Password", password), h("button", { class: "main" }, "Log in")),
    h("p", { class: "faint" }, "To log in with the cluster's password, leave the user empty. A login lasts as long as this tab."));
}

/** Logs out, or calls `ask` if nobody is logged in. */
export function who(ask) {
  const leave = () => {
    api.logout();
    location.reload();
  };
  return api.user() === null
    ? h("button", { type: "button", onclick: ask }, "Log in")
    : h("button", { type: "button", onclick: leave }, `Log out ${line(api.user())}`);
}
