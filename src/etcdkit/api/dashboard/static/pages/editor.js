// The editor of a value. It changes only the bytes that the user changed, and never overwrites somebody else's change.

import { confirm, notice, trying } from "../dialog.js";
import { merge, showDiff } from "../diff.js";
import { button, el } from "../dom.js";
import { dropDraft, findDraft, keepDraft } from "../drafts.js";
import { isJson } from "../json.js";
import { saveValue } from "../save.js";
import { asText, toBytes } from "../text.js";
import { bestForm, valueInput } from "../value-input.js";
import { valueForms, withTabs } from "./forms.js";

const MARKS = /^(<<<<<<< yours|>>>>>>> theirs)$/m;

// Fills `box` with an editor for the version `pair`. `start` is an edit that has begun already; `above` explains it.
export function edit(box, pair, context, start = null, above = []) {
  const text = asText(toBytes(pair.value));
  const wasJson = text !== null && isJson(text);
  const input = valueInput(start ?? bestForm(pair.value), { class: "value mono" }, remember);
  const { area } = input;
  function isEdited() {
    try {
      return input.read() !== pair.value;
    } catch {
      return true; // It is not hex or base64 yet.
    }
  }
  function remember() {
    if (isEdited()) keepDraft(pair, input.typed());
    else dropDraft(pair.key);
    return wasJson && !isJson(input.typed().text) ? "This is not valid JSON any more." : "";
  }
  function close() {
    dropDraft(pair.key);
    return context.load();
  }
  async function write() {
    const [typed, value] = [input.typed(), input.read()];
    if (value === pair.value) {
      notice("Nothing was changed.");
      return close();
    }
    if (MARKS.test(typed.text) && !MARKS.test(text))
      throw new Error("Decide first between yours and theirs, and delete the marks.");
    const answer = await saveValue(pair.key, value, pair.modified);
    if (!answer.is_saved) return resolve(box, { base: text, typed, value, theirs: answer.pair }, context);
    notice("Saved.");
    context.changed();
    // The user may have opened the key again meanwhile, and typed on.
    if (findDraft(pair.key)?.start.text === typed.text) dropDraft(pair.key);
    return context.load();
  }
  async function save() {
    if (area.readOnly) return;
    area.readOnly = true; // What is typed while the request is in flight would not be saved.
    await trying(write);
    area.readOnly = false;
  }
  function cancel() {
    if (!isEdited()) return close();
    return confirm({ title: "Discard your edit?", label: "Discard", tone: "danger", action: close });
  }
  area.addEventListener("keydown", (event) => {
    if (event.key === "s" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      save();
    }
  });
  const actions = el("div", { class: "actions" }, button("Save", save, { class: "main" }), button("Cancel", cancel));
  box.replaceChildren(...above, input.node, actions);
  area.focus();
}

// Merges the user's edit with the version that somebody else has saved, and lets the user look at the result.
function resolve(box, { base, typed, value, theirs }, context) {
  if (!theirs) throw new Error("Somebody deleted this key meanwhile.");
  const [mine, other] = [value, theirs.value].map((each) => asText(toBytes(each)));
  if ([base, mine, other].includes(null)) {
    const warning = "Somebody else has changed this key meanwhile. Only text can be merged: Save replaces their value.";
    const their = withTabs(valueForms(theirs.value));
    const above = [el("p", { class: "banner warn" }, warning), el("h3", {}, "Theirs"), their, el("h3", {}, "Yours")];
    return edit(box, theirs, context, typed, above);
  }
  const { text, conflicts } = merge(base, mine, other);
  edit(box, theirs, context, { form: "Text", text }, [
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
