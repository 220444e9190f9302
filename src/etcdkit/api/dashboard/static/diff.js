// Compares two texts line by line, and merges two changes of the same text.

import { el } from "./dom.js";

// Above this many pairs of lines, the middle of the texts counts as one change.
const PAIRS_MAX = 4_000_000;

// Returns the pairs of equal lines [at in a, at in b], in order: a longest common subsequence.
export function match(a, b) {
  let start = 0;
  while (start < a.length && start < b.length && a[start] === b[start]) start += 1;
  let tail = 0;
  while (tail < a.length - start && tail < b.length - start && a.at(-1 - tail) === b.at(-1 - tail)) tail += 1;
  const pairs = Array.from({ length: start }, (_, at) => [at, at]);
  const [rows, columns] = [a.length - start - tail, b.length - start - tail];
  if (rows * columns <= PAIRS_MAX) {
    const lengths = Array.from({ length: rows + 1 }, () => new Uint32Array(columns + 1));
    for (let i = rows - 1; i >= 0; i -= 1) {
      for (let j = columns - 1; j >= 0; j -= 1) {
        lengths[i][j] =
          a[start + i] === b[start + j] ? lengths[i + 1][j + 1] + 1 : Math.max(lengths[i + 1][j], lengths[i][j + 1]);
      }
    }
    for (let i = 0, j = 0; i < rows && j < columns;) {
      if (a[start + i] === b[start + j]) pairs.push([start + i++, start + j++]);
      else if (lengths[i + 1][j] >= lengths[i][j + 1]) i += 1;
      else j += 1;
    }
  }
  for (let at = tail; at > 0; at -= 1) pairs.push([a.length - at, b.length - at]);
  return pairs;
}

// Returns [{ kind: "same" | "old" | "new", text }].
export function compare(before, after) {
  const [a, b] = [before.split("\n"), after.split("\n")];
  const lines = [];
  let [i, j] = [0, 0];
  for (const [nextI, nextJ] of [...match(a, b), [a.length, b.length]]) {
    while (i < nextI) lines.push({ kind: "old", text: a[i++] });
    while (j < nextJ) lines.push({ kind: "new", text: b[j++] });
    if (i < a.length) lines.push({ kind: "same", text: a[i] });
    [i, j] = [i + 1, j + 1];
  }
  return lines;
}

// Shows only the changes, with three lines around each.
export function showDiff(before, after) {
  const lines = compare(before, after);
  const near = lines.map((_, at) => lines.slice(Math.max(0, at - 3), at + 4).some((line) => line.kind !== "same"));
  if (!near.includes(true)) return el("p", { class: "soft" }, "No difference.");
  const rows = [];
  lines.forEach((line, at) => {
    // Two versions may differ only in their line ends.
    const text = line.kind === "same" ? line.text : line.text.replaceAll("\r", "␍");
    if (near[at]) rows.push(el("div", { class: line.kind }, text || " "));
    else if (at === 0 || near[at - 1]) rows.push(el("div", { class: "gap" }, "⋯"));
  });
  return el("div", { class: "diff", role: "group", "aria-label": "Differences" }, rows);
}

// Merges `mine` and `theirs`, which both came from `base`. Where both changed the same lines, both stay, with marks.
export function merge(base, mine, theirs) {
  const [o, a, b] = [base, mine, theirs].map((text) => text.split("\n"));
  const [ofA, ofB] = [new Map(match(o, a)), new Map(match(o, b))];
  const merged = [];
  let conflicts = 0;
  let [i, j, k] = [0, 0, 0];
  for (let at = 0; at <= o.length; at += 1) {
    const isEnd = at === o.length;
    if (!isEnd && !(ofA.has(at) && ofB.has(at))) continue;
    const [nextJ, nextK] = isEnd ? [a.length, b.length] : [ofA.get(at), ofB.get(at)];
    const parts = [a.slice(j, nextJ), b.slice(k, nextK)];
    // Joined, one empty line would be the same as none.
    const [old, ours, others] = [o.slice(i, at), ...parts].map((part) => JSON.stringify(part));
    if (ours === others || others === old) merged.push(...parts[0]);
    else if (ours === old) merged.push(...parts[1]);
    else {
      conflicts += 1;
      merged.push("<<<<<<< yours", ...parts[0], "=======", ...parts[1], ">>>>>>> theirs");
    }
    if (!isEnd) merged.push(o[at]);
    [i, j, k] = [at + 1, nextJ + 1, nextK + 1];
  }
  return { text: merged.join("\n"), conflicts };
}
