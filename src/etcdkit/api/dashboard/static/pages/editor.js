// The editor of a value. It changes only the bytes that the user changed, and never overwrites somebody else's change.

import { ask } from "../api.js";
import { confirm, notice, trying } from "../dialog.js";
import { merge, showDiff } from "../diff.js";
import { button, el } from "../dom.js";
import { dropDraft, findDraft, keepDraft } from "../drafts.js";
import { isJson } from "../json.js";
import { fromEditor, toEditor } from "../line-ends.js";
import { asText, encodeText, toBytes } from "../text.js";

const MARKS = /^(<<<<<<< yours|>>>>>>> theirs)$/m;

// Fills `box` with an editor for the version `pair`. `start` is an edit that has begun already; `above` explains it.
export function edit(box, pair, context, start = null, above = []) {
  const text = asText(toBytes(pair.value));
  start ??= text;
  const area = el("textarea", { class: "value mono", spellcheck: "false", "aria-label": "Value" });
  area.value = toEditor(start);
  const hint = el("p", { class: "soft hint" });
  const wasJson = isJson(text);
  const edited = () => fromEditor(start, area.value);
  function remember() {
    const now = edited();
    hint.textContent = wasJson && !isJson(now) ? "This is not valid JSON any more." : "";
    if (now === text) dropDraft(pair.key);
    else keepDraft(pair, now);
  }
  function close() {
    dropDraft(pair.key);
    return context.load();
  }
  async function write() {
    const mine = edited();
    if (mine === text) {
      notice("Nothing was changed.");
      return close();
    }
    if (MARKS.test(mine) && !MARKS.test(text))
      throw new Error("Decide first between yours and theirs, and delete the marks.");
    const answer = await ask("save", { key: pair.key, value: encodeText(mine), modified: pair.modified });
    if (!answer.is_saved) return resolve(box, { base: text, mine, theirs: answer.pair }, context);
    notice("Saved.");
    context.changed();
    // The user may have opened the key again meanwhile, and typed on.
    if (findDraft(pair.key)?.text === mine) dropDraft(pair.key);
    return context.load();
  }
  async function save() {
    if (area.readOnly) return;
    area.readOnly = true; // What is typed while the request is in flight would not be saved.
    await trying(write);
    area.readOnly = false;
  }
  function cancel() {
    if (edited() === text) return close();
    return confirm({ title: "Discard your edit?", label: "Discard", tone: "danger", action: close });
  }
  area.addEventListener("input", remember);
  area.addEventListener("keydown", (event) => {
    if (event.key === "s" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      save();
    }
  });
  const actions = el("div", { class: "actions" }, button("Save", save, { class: "main" }), button("Cancel", cancel));
  box.replaceChildren(...above, area, hint, actions);
  remember();
  area.focus();
}

// Merges the user's edit with the version that somebody else has saved, and lets the user look at the result.
function resolve(box, { base, mine, theirs }, context) {
  if (!theirs) throw new Error("Somebody deleted this key meanwhile.");
  const other = asText(toBytes(theirs.value));
  if (other === null) throw new Error("Somebody replaced it by a value that is no text.");
  const { text, conflicts } = merge(base, mine, other);
  edit(box, theirs, context, text, [
    el(
      "div",
      { class: "banner warn" },
      el("strong", {}, "Somebody else has changed this key meanwhile."),
      " ",
      conflicts
        ? `Both of you changed the same lines ${conflicts === 1 ? "at one place" : `at ${conflicts} places`}: decide between the marks below.`
        : "Your changes fit together. Look at the result, and save it.",
    ),
    el("h3", {}, "What they changed"),
    showDiff(base, other),
    el("h3", {}, "Result"),
  ]);
}
