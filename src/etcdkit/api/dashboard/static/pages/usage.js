// What fills the store: the largest folders and keys below a prefix.

import { follow, session } from "../api.js";
import { dataTable, el, link } from "../dom.js";
import { keyAddress, plural, readAddress, readKey, showKey, showNumber, showSize } from "../text.js";

// Measuring reads all values. So the view starts it only for an address with a prefix: #/usage/<base64>/<depth>.
export function show(page, [path, levels], go) {
  const prefix = el("input", {
    class: "mono",
    spellcheck: "false",
    placeholder: "all keys",
    value: showKey(readAddress(path)),
  });
  const depth = el("select", {}, ...["1", "2", "3", "4"].map((each) => el("option", { selected: each === levels }, each)));
  const status = el("p", { class: "soft status" }, "Measuring reads each value once.");
  const result = el("div", {});
  const address = (key) => `usage/${encodeURIComponent(key)}/${depth.value}`;
  const form = el(
    "form",
    { class: "tools wide" },
    el("label", {}, "Keys that begin with", prefix),
    el("label", {}, "Depth", depth),
    el("button", { class: "main" }, "Measure"),
  );
  page.append(el("h1", {}, "What fills the store"), form, status, result);

  let measuring = new AbortController();
  async function measure() {
    measuring.abort();
    const { signal } = (measuring = new AbortController());
    const fields = { prefix: readKey(prefix.value), depth: Number(depth.value), name: session.user };
    let report = null;
    const take = (line) => {
      if (line.rows) report = line;
      else status.textContent = `Read ${showNumber(line.done)} of ${plural(line.keys, "key")} …`;
    };
    result.replaceChildren();
    status.textContent = "Reading …";
    try {
      await follow("usage", fields, take, signal);
      status.textContent = report ? summary(report) : "The answer broke off. Please measure again.";
    } catch (error) {
      if (!signal.aborted) status.textContent = error.message;
    }
    const open = (row) => go(row.is_key ? keyAddress(row.name) : address(row.name));
    if (report?.rows.length) result.replaceChildren(table(report, open));
  }
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    go(address(readKey(prefix.value)), { quietly: true });
    measure();
  });
  if (path !== undefined) measure();
  return () => measuring.abort();
}

function summary({ total, revision, is_partial, bytes_with_history: withHistory }) {
  const sum = `${plural(total.keys, "key")} with ${showSize(total.bytes)}`;
  if (withHistory) return `${sum}, but the store uses ${showSize(withHistory)}: old revisions fill it. Compact it in Maintenance.`;
  if (is_partial) return `${sum} that your roles may read. Old revisions are not counted.`;
  return `${sum} at revision ${revision}. Old revisions are not counted.`;
}

function table({ rows, rest, total }, open) {
  const line = (label, { keys, bytes }) => {
    const share = bytes / total.bytes;
    const meter = el(
      "span",
      { class: "meter" },
      el("progress", { max: 1, value: share, "aria-label": "Share of the size" }),
      `${share < 0.005 ? "below 1" : Math.round(share * 100)} %`,
    );
    return el(
      "tr",
      {},
      el("td", {}, label),
      el("td", { "data-head": "Keys" }, showNumber(keys)),
      el("td", { "data-head": "Size" }, showSize(bytes)),
      el("td", { "data-head": "Share" }, meter),
    );
  };
  const body = el(
    "tbody",
    {},
    rows.map((row) => line(link(showKey(row.name), () => open(row)), row)),
    rest.rows > 0 && line(el("span", { class: "soft" }, `${showNumber(rest.rows)} smaller`), rest),
  );
  return dataTable(["Folder or key", "Keys", "Size", "Share"], body, "figures cards");
}
