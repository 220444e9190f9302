// Edits that are not saved yet. They outlive their view and an expired login, so no click loses them. They are only in
// this module's memory, and the browser asks before the tab is closed.

import { session } from "./api.js";
import { el } from "./dom.js";
import { keyAddress, showKey } from "./text.js";

// By key: { pair: the version that the edit began with, start: { form, text } of value-input.js, user }.
const drafts = new Map();

export function findDraft(key) {
  return drafts.get(key);
}

export function countDrafts() {
  return drafts.size;
}

export function keepDraft(pair, start) {
  const isNew = !drafts.has(pair.key);
  drafts.set(pair.key, { pair, start, user: session.user });
  if (isNew) list();
}

export function dropDraft(key) {
  if (drafts.delete(key)) list();
}

// A draft contains a value that another user may not be allowed to read.
export function dropDraftsOfOthers() {
  for (const [key, { user }] of drafts) if (user !== session.user) dropDraft(key);
}

function list() {
  const links = [...drafts.keys()].map((key) =>
    el("a", { class: "mono", href: `#/${keyAddress(key)}` }, showKey(key)),
  );
  const box = document.getElementById("drafts");
  box.replaceChildren(el("strong", {}, "Not saved"), ...links);
  box.hidden = !links.length;
}

addEventListener("beforeunload", (event) => {
  if (drafts.size) event.preventDefault();
});
