// Users, roles, and the question "what may X do with key K?".

import { poll } from "../age.js";
import { ask, session } from "../api.js";
import { button, dataTable, el, field } from "../dom.js";
import { readKey, showKey, showName } from "../text.js";
import * as accounts from "./accounts.js";

// Each reading of users and roles goes through the cluster's log.
const PAUSE = 30000;

export function show(page) {
  page.append(el("h1", {}, "Access"));
  const content = el("div", {}, el("p", { class: "soft" }, "Reading …"));
  page.append(content);
  function draw(answer) {
    // Only root may change users and roles, and only root sees all of them.
    const action = (label, dialog, { look = "small", name = null } = {}) =>
      answer.is_complete &&
      button(label, async () => (await dialog()) && load(), {
        class: `change ${look}`,
        "aria-label": name,
        title: name,
      });
    content.replaceChildren(
      state(answer),
      ...(answer.users.length ? [question(answer.users)] : []),
      ...userTable(answer, action),
      ...roleTable(answer, action),
    );
  }
  const load = poll(content, {
    read: (signal) => ask("access", { name: session.user }, signal),
    draw,
    fail: (error) => content.replaceChildren(el("p", { class: "error" }, error.message)),
    pause: () => PAUSE,
  });
}

function state({ is_enabled: isEnabled, is_complete: isComplete, users }) {
  if (!isComplete) return el("p", { class: "soft" }, "You see your own roles. Root sees those of all users.");
  if (isEnabled === false) {
    return el(
      "p",
      { class: "banner warn" },
      el("strong", {}, "Authentication is off."),
      " Everybody who reaches the cluster may do everything. ",
      users.length ? "The users below count once it is on: " : "Begin with a user root that has the role root, then turn it on: ",
      el("code", {}, "etcdctl auth enable"),
    );
  }
  if (isEnabled === null)
    return el("p", { class: "soft" }, "Before 3.5, etcd does not tell whether authentication is on.");
  return el(
    "p",
    { class: "soft" },
    "Authentication is on. The user root, and users with the role root, may do everything.",
  );
}

function question(users) {
  const name = el(
    "select",
    {},
    users.map((user) => el("option", { value: user.name }, showName(user.name))),
  );
  const key = el("input", { class: "mono", placeholder: "/app/config", spellcheck: "false", required: true });
  const answer = el("p", { class: "answer", "aria-live": "polite" }, "Choose a user and type a key.");
  const find = async () => {
    if (!key.value) {
      answer.textContent = "Choose a user and type a key.";
      return;
    }
    const asked = [name.value, key.value];
    try {
      const may = await ask("may", { name: name.value, key: readKey(key.value) });
      if (asked[0] === name.value && asked[1] === key.value) answer.replaceChildren(...sentence(name.value, may));
    } catch (error) {
      answer.textContent = error.message;
    }
  };
  key.addEventListener("input", find);
  name.addEventListener("change", find);
  return el(
    "section",
    { class: "card" },
    el("h2", {}, "Who may do what?"),
    el("div", { class: "fields" }, field("User", name), field("Key", key)),
    answer,
  );
}

function sentence(name, may) {
  const part = (verb, roles) => [
    el("span", { class: `tag ${roles.length ? "good" : "bad"}` }, roles.length ? `may ${verb}` : `may not ${verb}`),
    roles.length ? ` this key (role ${roles.map(showName).join(", ")})` : " this key",
  ];
  return [`${showName(name)} `, ...part("read", may.read), ", and ", ...part("write", may.write), "."];
}

function userTable({ users, roles }, action) {
  const rows = users.map((user) => {
    const name = showName(user.name);
    const tags = user.roles.map((role) =>
      el(
        "span",
        { class: "tag" },
        showName(role),
        action("×", () => accounts.revokeRole(user.name, role), {
          look: "link remove",
          name: `Revoke ${showName(role)} from ${name}`,
        }),
      ),
    );
    return row({ User: el("strong", {}, name), Roles: tags.length ? tags : el("span", { class: "soft" }, "none") }, [
      accounts.missingRoles(user, roles).length > 0 && action("Grant role …", () => accounts.grantRole(user, roles)),
      action("Password …", () => accounts.changePassword(user.name)),
      action("Delete …", () => accounts.deleteUser(user.name), { look: "small danger" }),
    ]);
  });
  return section("Users", action("New user …", accounts.addUser), ["User", "Roles", ""], rows);
}

function roleTable({ users, roles }, action) {
  const rows = roles.map(({ name, permissions }) => {
    const lines = permissions.map((permission) =>
      el(
        "div",
        {},
        describe(permission),
        action("×", () => accounts.revokePermission(name, permission, describe(permission)), {
          look: "link remove",
          name: `Revoke this permission from ${showName(name)}`,
        }),
      ),
    );
    const may = lines.length ? el("div", {}, lines) : el("span", { class: "soft" }, "do nothing yet");
    return row({ Role: el("strong", {}, showName(name)), May: name === "root" ? "do everything" : may }, [
      name !== "root" && action("Grant permission …", () => accounts.grantPermission(name)),
      action("Delete …", () => accounts.deleteRole(name, users), { look: "small danger" }),
    ]);
  });
  return section("Roles", action("New role …", accounts.addRole), ["Role", "May", ""], rows);
}

function row(cells, actions) {
  return el(
    "tr",
    {},
    Object.entries(cells).map(([head, cell]) => el("td", { "data-head": head }, cell)),
    el("td", { class: "end change", "data-head": "" }, actions),
  );
}

function section(title, create, heads, rows) {
  return [
    el("div", { class: "heading" }, el("h2", {}, title), create),
    rows.length
      ? dataTable(heads, el("tbody", {}, rows))
      : el("p", { class: "empty-line" }, `There are no ${title.toLowerCase()}.`),
  ];
}

function describe({ key, end, read, write }) {
  const verb = read && write ? "read and write" : read ? "read" : "write";
  return [`${verb} `, ...range(key, end, showKey(key))];
}

function range(key, end, from) {
  const code = (text) => el("code", {}, text);
  if (!end) return ["the key ", code(from)];
  const last = atob(end);
  const first = atob(key);
  if (last === "\0") return first === "\0" || !first ? ["all keys"] : ["all keys from ", code(from), " on"];
  const isPrefix =
    last.length <= first.length &&
    last.slice(0, -1) === first.slice(0, last.length - 1) &&
    last.charCodeAt(last.length - 1) === first.charCodeAt(last.length - 1) + 1 &&
    /^\xff*$/.test(first.slice(last.length));
  return isPrefix
    ? ["keys that begin with ", code(from)]
    : ["the keys from ", code(from), " to before ", code(showKey(end))];
}
