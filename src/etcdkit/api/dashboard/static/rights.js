// What the user's roles allow, so that the page offers nothing else. The cluster decides: if they are unknown, all is
// offered. Keys are strings of bytes here, as `atob` returns them.

import { ask, session } from "./api.js";

const ALL = { may_all: true };
// Comes after every key.
const NO_END = "\u0100";
let rights = ALL;

export async function loadRights() {
  const name = session.user;
  const found = name ? await ask("rights", { name }).catch(() => ALL) : ALL;
  if (name !== session.user) return;
  rights = found;
  document.body.classList.toggle("not-root", !rights.may_all);
}

function ranges(verb) {
  if (rights.may_all) return [["", NO_END]];
  return rights[verb].map(([start, end]) => [atob(start), atob(end) === "\0" ? NO_END : atob(end)]);
}

function covers(verb, start, end) {
  let reached = start || "\0";
  for (const [low, high] of ranges(verb)) if (low <= reached && high > reached) reached = high;
  return reached >= end;
}

function endOf(prefix) {
  const stem = prefix.replace(/\xff+$/, "");
  return stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : NO_END;
}

// `verb` is "read" or "write"; keys and prefixes are base64.
export function may(verb, key) {
  return covers(verb, atob(key), `${atob(key)}\0`);
}

export function mayAllBelow(verb, prefix) {
  return covers(verb, atob(prefix), endOf(atob(prefix)));
}

export function maySomeBelow(verb, prefix) {
  return ranges(verb).some(([low, high]) => low < endOf(atob(prefix)) && high > atob(prefix));
}

// Returns the first prefix below which the user may read everything; empty for all keys, or if there is none.
export function readablePrefix() {
  return ["", ...ranges("read").map(([low]) => btoa(low))].find((prefix) => mayAllBelow("read", prefix)) ?? "";
}
