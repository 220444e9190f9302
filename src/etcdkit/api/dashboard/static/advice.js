// Advice as a list of steps, with commands that can be copied.

import { notice } from "./dialog.js";
import { button, el } from "./dom.js";

// Each sentence of `text` is a step. Commands stand in backticks, as `etcdctl doctor` prints them.
export function steps(text) {
  const sentences = text.match(/(?:`[^`]*`|\.(?! )|[^.`])+\.?/g) ?? [];
  return el("ol", { class: "steps" }, sentences.map(step));
}

function step(sentence) {
  const parts = sentence.trim().split("`");
  const commands = parts.filter((_, at) => at % 2);
  // The sentence has only the command's name.
  const words = parts.map((part, at) => (at % 2 ? el("code", {}, part.split(/ (?![a-z])/)[0]) : markFlags(part)));
  return el("li", {}, words, commands.map(command));
}

function markFlags(text) {
  return text.split(/(--[a-z][\w-]*)/).map((part, at) => (at % 2 ? el("code", {}, part) : part));
}

export function command(text) {
  // A line may break between words, but not at the hyphens of a flag.
  const words = text.split(/(\s+)/).map((word, at) => (at % 2 ? word : el("span", {}, word)));
  const shown = el("pre", {}, words);
  const copy = () => {
    getSelection().selectAllChildren(shown);
    // navigator.clipboard does not exist on a remote page without TLS.
    if (document.execCommand("copy")) notice("Copied.");
  };
  return el("div", { class: "command" }, shown, button("Copy", copy, { class: "small" }));
}

// Returns a word as a POSIX shell reads it.
export function quote(word) {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
