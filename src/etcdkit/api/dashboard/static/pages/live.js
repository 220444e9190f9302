// Changes below a prefix, as they come.

import { follow } from "../api.js";
import { button, dataTable, el } from "../dom.js";
import { valueText } from "../kubernetes.js";
import { mayAllBelow, readablePrefix } from "../rights.js";
import { plural, readKey, showKey, toBytes } from "../text.js";

const ROWS_MAX = 500;
const REOPEN = 1000;

export function show(page, [path], go) {
  const prefix = el("input", {
    class: "mono",
    spellcheck: "false",
    placeholder: "all keys",
    value: showKey(path ? decodeURIComponent(path) : readablePrefix()),
  });
  const filter = el("input", { type: "search", spellcheck: "false", placeholder: "any text" });
  const status = el("p", { class: "soft status" }, "Connecting …");
  const rows = el("tbody", {});
  const waiting = [];
  let isPaused = false;
  const pause = el("button", { type: "button", "aria-pressed": "false" }, "Pause");
  page.append(
    el("h1", {}, "Live changes"),
    el(
      "div",
      { class: "tools wide" },
      el("label", {}, "Keys that begin with", prefix),
      el("label", {}, "and contain", filter),
      pause,
      button("Clear", () => rows.replaceChildren()),
    ),
    status,
    dataTable(["Time", "Change", "Key", "Value"], rows, "changes cards"),
  );

  const matches = (row) => !filter.value || row.textContent.toLowerCase().includes(filter.value.toLowerCase());
  function add(change) {
    const row = changeRow(change, go);
    row.hidden = !matches(row);
    rows.prepend(row);
    if (rows.children.length > ROWS_MAX) rows.lastChild.remove();
  }
  function tell() {
    status.textContent = isPaused
      ? `Paused. ${plural(waiting.length, "new change")}.`
      : "Waiting for changes. The newest is at the top.";
  }
  pause.addEventListener("click", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Continue" : "Pause";
    pause.setAttribute("aria-pressed", String(isPaused));
    if (!isPaused) waiting.splice(0).forEach(add);
    tell();
  });
  filter.addEventListener("input", () => {
    for (const row of rows.children) row.hidden = !matches(row);
  });

  let watching = new AbortController();
  async function watch() {
    watching.abort();
    const mine = (watching = new AbortController());
    if (!mayAllBelow("read", readKey(prefix.value))) {
      status.textContent = "Type a prefix below which your roles may read all keys.";
      return;
    }
    let revision = 0;
    while (!mine.signal.aborted) {
      try {
        await follow(
          "watch",
          { prefix: readKey(prefix.value), revision },
          (answer) => {
            // While a watch catches up, the revision of its answers is ahead of their changes.
            if (answer.changes.length) revision = answer.changes.at(-1).revision + 1;
            else revision ||= answer.revision + 1;
            for (const change of answer.changes) {
              change.time = new Date();
              if (isPaused) waiting.push(change);
              else add(change);
            }
            if (waiting.length > ROWS_MAX) waiting.shift();
            tell();
          },
          mine.signal,
        );
        status.textContent = "Interrupted. Connecting again …";
      } catch (error) {
        if (mine.signal.aborted) return;
        status.textContent = error.message;
        if (error.status === 401 || error.status === 403) return;
        status.textContent += " Trying again …";
        // What happened during a long interruption can no longer be read.
        if (/compacted/.test(error.message)) revision = 0;
      }
      await new Promise((resolve) => setTimeout(resolve, REOPEN));
    }
  }
  prefix.addEventListener("change", () => {
    rows.replaceChildren();
    watch();
  });
  watch();
  return () => watching.abort();
}

function changeRow({ kind, key, value, revision, time }, go) {
  const text = valueText(toBytes(value));
  const link = el("button", { type: "button", class: "link mono" }, showKey(key));
  link.addEventListener("click", () => go(`keys/key/${encodeURIComponent(key)}`));
  return el(
    "tr",
    {},
    el("td", { class: "soft", title: `revision ${revision}`, "data-head": "Time" }, time.toLocaleTimeString("en-GB")),
    el("td", { "data-head": "Change" }, el("span", { class: `tag ${kind}` }, kind)),
    el("td", { "data-head": "Key" }, link),
    el(
      "td",
      { class: "mono preview", "data-head": "Value" },
      kind === "deleted" ? "" : (text ?? "(binary)").slice(0, 300),
    ),
  );
}
