// Logs in with a user of etcd.

import { logIn, session } from "../api.js";
import { el, field } from "../dom.js";

export function show(page, done) {
  if (!session.has_login) {
    page.append(
      el(
        "div",
        { class: "card login" },
        el("h1", {}, "This cluster asks for a user"),
        el("p", {}, "Start the dashboard again with a user:"),
        el("pre", { class: "value" }, "etcdctl dashboard --user NAME"),
      ),
    );
    return;
  }
  const name = el("input", { name: "username", autocomplete: "username", required: true, spellcheck: "false" });
  const password = el("input", { type: "password", name: "password", autocomplete: "current-password" });
  const error = el("p", { class: "error", role: "alert" }, "");
  const form = el(
    "form",
    { class: "card login" },
    el("h1", {}, "Log in"),
    el("p", { class: "soft" }, "With a user of etcd. The login ends when you reload or close this tab."),
    field("User", name),
    field("Password", password),
    error,
    el("button", { type: "submit", class: "main" }, "Log in"),
  );
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    error.textContent = "";
    try {
      await logIn(name.value, password.value);
      done();
    } catch (reason) {
      error.textContent = /authentication failed/.test(reason.message) ? "User or password is wrong." : reason.message;
      password.select();
    }
  });
  page.append(form);
  name.focus();
}
