// A textarea turns every line end into LF. These functions take a value into one, and bring it back with the line ends
// and the byte order mark that it had.

import { match } from "./diff.js";

const BOM = "\ufeff";
const LINE_END = /\r\n|\r|\n/g;

export function toEditor(text) {
  return (text.startsWith(BOM) ? text.slice(1) : text).replace(LINE_END, "\n");
}

// Returns `edited` in the form of `original`. A line keeps its own end; a new line ends as the one above it.
export function fromEditor(original, edited) {
  const ends = original.match(LINE_END) ?? [];
  const lines = edited.split("\n");
  const origins = findOrigins(toEditor(original).split("\n"), lines);
  let end = ends[0] ?? "\n";
  const ended = lines.slice(0, -1).map((line, at) => {
    const own = ends[origins[at]] ?? end;
    // CR and then LF would be one line end, not two.
    if (!(end === "\r" && line === "" && own === "\n" && at > 0)) end = own;
    return line + end;
  });
  return (original.startsWith(BOM) ? BOM : "") + ended.join("") + lines.at(-1);
}

// Returns for each line of `after` which line of `before` it is or replaces; undefined for a new one.
function findOrigins(before, after) {
  const origins = [];
  let [i, j] = [0, 0];
  for (const [nextI, nextJ] of [...match(before, after), [before.length, after.length]]) {
    // `match` leaves equal lines unpaired if they were moved, or lie in the middle of a long text.
    const unpaired = new Map();
    for (let at = nextI - 1; at >= i; at -= 1) {
      if (!unpaired.has(before[at])) unpaired.set(before[at], []);
      unpaired.get(before[at]).push(at);
    }
    for (; j < nextJ; i += 1, j += 1) origins[j] = unpaired.get(after[j])?.pop() ?? (i < nextI ? i : undefined);
    origins[nextJ] = nextI;
    [i, j] = [nextI + 1, nextJ + 1];
  }
  return origins;
}
