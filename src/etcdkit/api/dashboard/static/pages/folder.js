// A folder: count it, watch it, export it, import into it, delete it.

import { ask, download } from "../api.js";
import { confirm, notice, trying } from "../dialog.js";
import { button, el, field } from "../dom.js";
import { mayAllBelow, maySomeBelow } from "../rights.js";
import { plural, showKey } from "../text.js";
import { importKeys } from "./import.js";
import { newKey } from "./keys.js";

export function showFolder(page, prefix, { changed, go }) {
  const name = showKey(prefix);
  const count = el("p", { class: "soft" }, "Counting …");
  const mayRead = mayAllBelow("read", prefix);
  const mayDelete = mayRead && mayAllBelow("write", prefix);
  page.append(
    el("h2", { class: "path" }, name),
    count,
    el(
      "div",
      { class: "actions" },
      maySomeBelow("write", prefix) && button("New key here", () => newKey(go, name), { class: "change" }),
      mayRead && button("Watch changes", () => go(`live/${encodeURIComponent(prefix)}`)),
      mayRead && button("Export", () => trying(() => exportKeys(prefix, name))),
      maySomeBelow("write", "") && button("Import …", () => importKeys(changed), { class: "change" }),
      mayDelete && button("Delete all …", () => deleteAll(prefix, name, changed), { class: "change danger" }),
    ),
  );
  ask("count", { prefix }).then(
    (answer) =>
      (count.textContent = `${plural(answer.count, "key")} ${answer.count === 1 ? "begins" : "begin"} with this.`),
    (error) => (count.textContent = error.status === 403 ? "Your roles do not cover this whole folder." : error.message),
  );
}

async function exportKeys(prefix, name) {
  const file = `${name.replace(/[^\w.-]+/g, "-").replace(/^-|-$/g, "") || "keys"}.jsonl`;
  await download("export", { prefix }, file, async (blob) => {
    const end = await blob.slice(-100).text();
    return end.includes('"export_end"') ? "" : "The export broke off. Please try again.";
  });
  notice(`Saved as ${file}.`);
}

async function deleteAll(prefix, name, changed) {
  const { count } = (await trying(() => ask("count", { prefix }))) ?? {};
  if (count === undefined) return;
  const typed = el("input", { spellcheck: "false", class: "mono", autocomplete: "off" });
  await confirm({
    title: `Delete ${plural(count, "key")}?`,
    body: el(
      "p",
      {},
      "All keys that begin with ",
      el("code", {}, name),
      " are deleted. This cannot be undone here; an export beforehand can be imported again.",
    ),
    input: field(`Type ${count} to confirm`, typed),
    label: "Delete",
    tone: "danger",
    action: async () => {
      if (typed.value.replace(/\D/g, "") !== String(count)) throw new Error(`Please type the number ${count}.`);
      const { deleted } = await ask("delete", { prefix });
      notice(`${plural(deleted, "key")} deleted.`);
      changed();
    },
  });
}
