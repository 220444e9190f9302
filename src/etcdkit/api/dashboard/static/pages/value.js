// One key: its value in several forms, and its history.

import { ask, session } from "../api.js";
import { confirm, notice, trying } from "../dialog.js";
import { showDiff } from "../diff.js";
import { button, el } from "../dom.js";
import { findDraft } from "../drafts.js";
import { indentJson } from "../json.js";
import { isKubernetes, readable, valueText } from "../kubernetes.js";
import { may } from "../rights.js";
import { asText, hexDump, plural, showKey, showSeconds, showSize, toBytes } from "../text.js";
import { edit } from "./editor.js";

export async function showValue(page, key, { changed, go }) {
  const body = el("div", { class: "stack" });
  page.append(el("h2", { class: "path" }, showKey(key)), body);
  const context = { load, changed, go, openEditor };
  function openEditor(pair, start = null) {
    const box = el("div", { class: "content" });
    body.replaceChildren(meta(pair, toBytes(pair.value).length), box);
    edit(box, pair, context, start);
  }
  async function load() {
    try {
      const { pair } = await ask("key", { key });
      body.replaceChildren(...(pair ? view(pair, context) : gone(go)));
    } catch (error) {
      body.replaceChildren(el("p", { class: "error" }, error.message));
    }
  }
  const draft = findDraft(key);
  if (draft) openEditor(draft.pair, draft.text);
  else await load();
}

function gone(go) {
  return [
    el("p", { class: "soft" }, "This key does not exist (any more)."),
    button("Back to the keys", () => go("keys")),
  ];
}

// The forms in which a value can be read, the best one first.
function formsOf(bytes) {
  const forms = {};
  const text = asText(bytes);
  if (isKubernetes(bytes)) {
    const object = readable(bytes);
    if (object !== null) forms.Kubernetes = object;
  }
  if (text !== null) {
    const indented = indentJson(text);
    if (indented !== null) forms.JSON = indented;
    forms.Text = text;
  }
  forms.Hex = hexDump(bytes);
  return forms;
}

function view(pair, context) {
  const bytes = toBytes(pair.value);
  const forms = formsOf(bytes);
  const content = el("div", { class: "content" });
  const tabs = el("div", { class: "tabs", role: "tablist" });
  const choose = (name, make) => {
    for (const tab of tabs.children) tab.setAttribute("aria-selected", String(tab.textContent === name));
    content.replaceChildren(make());
  };
  const add = (name, make) =>
    tabs.append(el("button", { type: "button", role: "tab", on: { click: () => choose(name, make) } }, name));
  const names = Object.keys(forms);
  for (const name of names) {
    add(name, () =>
      el("pre", { class: "value", tabindex: 0 }, forms[name] || el("span", { class: "soft" }, "(empty)")),
    );
  }
  add("History", () => history(pair, context));
  choose(names[0], () =>
    el("pre", { class: "value", tabindex: 0 }, forms[names[0]] || el("span", { class: "soft" }, "(empty)")),
  );
  const actions = el("div", { class: "actions", hidden: !may("write", pair.key) });
  if (forms.Text !== undefined) {
    actions.append(button("Edit", () => context.openEditor(pair), { class: "change main" }));
  }
  actions.append(button("Delete …", () => remove(pair, context), { class: "change danger" }));
  return [meta(pair, bytes.length), tabs, content, actions];
}

function meta(pair, size) {
  const lease = el("dd", {}, pair.lease ? "…" : "none");
  if (pair.lease) {
    ask("leases", { lease: pair.lease }).then(
      ({ leases }) => {
        const found = leases.find((each) => each.id === pair.lease);
        lease.textContent = found ? `ends in ${showSeconds(found.left)}` : pair.lease;
      },
      () => (lease.textContent = pair.lease),
    );
  }
  const facts = {
    Version: pair.version,
    Changed: `at revision ${pair.modified}`,
    Created: `at revision ${pair.created}`,
    Size: showSize(size),
  };
  return el(
    "dl",
    { class: "meta" },
    Object.entries(facts).map(([name, fact]) => el("div", {}, el("dt", {}, name), el("dd", {}, String(fact)))),
    el("div", {}, el("dt", {}, "Lease"), lease),
  );
}

function remove(pair, { load, changed }) {
  return confirm({
    title: "Delete this key?",
    body: el("p", {}, el("code", {}, showKey(pair.key))),
    label: "Delete",
    tone: "danger",
    action: async () => {
      const { deleted } = await ask("delete", { key: pair.key, modified: pair.modified });
      if (!deleted) throw new Error("Somebody else has changed it meanwhile. Look at the new value first.");
      notice("Deleted.");
      changed();
      await load();
    },
  });
}

function history(pair, context) {
  const box = el("div", { class: "history" }, el("p", { class: "soft" }, "Reading …"));
  ask("history", { key: pair.key }).then(
    ({ versions, end }) => {
      box.replaceChildren(
        ...versions.map((version, at) => versionEntry(version, versions[at + 1], pair, context)),
        el(
          "p",
          { class: "soft" },
          {
            created: "The key was created here.",
            compacted: "Older versions have been compacted.",
            limit: `Only the last ${plural(versions.length, "version")} are shown.`,
          }[end],
        ),
      );
    },
    (error) => box.replaceChildren(el("p", { class: "error" }, error.message)),
  );
  return box;
}

function versionEntry(version, before, newest, context) {
  const [now, then] = [version, before].map((each) => (each ? valueText(toBytes(each.value)) : ""));
  const isNewest = version.modified === newest.modified;
  const restore = button("Restore", () => restoreVersion(version, newest, context), { class: "change" });
  return el(
    "details",
    { open: isNewest },
    el(
      "summary",
      {},
      el("strong", {}, `Version ${version.version}`),
      el("span", { class: "soft" }, ` at revision ${version.modified}`),
    ),
    now === null || then === null
      ? el("pre", { class: "value" }, hexDump(toBytes(version.value)))
      : showDiff(then, now),
    !isNewest && session.may_change && may("write", newest.key) && restore,
  );
}

function restoreVersion(version, newest, context) {
  return trying(async () => {
    const { is_saved: isSaved } = await ask("save", {
      key: newest.key,
      value: version.value,
      modified: newest.modified,
    });
    notice(
      isSaved ? `Version ${version.version} is the value again.` : "Somebody else has changed the key meanwhile.",
      isSaved ? "good" : "bad",
    );
    context.changed();
    await context.load();
  });
}
