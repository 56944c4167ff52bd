// Who uses the page: the form that asks, and the button in the header.

import * as api from "./api.js";
import { h, label, line } from "./dom.js";

/** Asks for a user and its password. The page is loaded again, so nothing stays of what another user saw. */
export default function login(why) {
  const user = h("input", { autocomplete: "username", autocapitalize: "off", spellcheck: "false", placeholder: "default", value: api.user() });
  const password = h("input", { type: "password", autocomplete: "current-password", required: true });
  const alert = h("p", { role: "alert" }, why);
  const enter = async (event) => {
    event.preventDefault();
    try {
      await api.login(user.value.trim() || "default", password.value);
      location.reload();
    } catch (error) {
      alert.textContent = error.status === 401 ? "That user and password were not accepted." : error.message;
      password.value = "";
    }
  };
  queueMicrotask(() => (user.value ? password : user).focus());
  return h("div", {}, h("h1", {}, "Log in"), alert,
    h("form", { id: "login", onsubmit: enter }, label("User", user), label("Password", password), h("button", { class: "main" }, "Log in")),
    h("p", { class: "faint" }, "To log in with the cluster's password, leave the user empty. A login ends when you close this tab, or when its session expires."));
}

/** Logs out, or calls `ask` if nobody is logged in. */
export function who(ask) {
  const leave = async () => {
    await api.logout().catch((error) => window.alert(`This tab has forgotten its session, but could not end it. ${error.message}`));
    location.reload();
  };
  if (api.hasSession()) return h("button", { type: "button", onclick: leave }, `Log out ${line(api.user())}`);
  // Only the proxy or the browser can end a login that this page has not begun.
  return api.user() === null ? h("button", { type: "button", onclick: ask }, "Log in") : h("span", {}, line(api.user()));
}
