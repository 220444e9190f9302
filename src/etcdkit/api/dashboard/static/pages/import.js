// Imports a file of “Export”. Nothing is written until the page has read all lines, and the cluster has checked them.

import { ask } from "../api.js";
import { confirm, notice } from "../dialog.js";
import { el, field } from "../dom.js";
import { readExport } from "../export-file.js";
import { plural, showKey } from "../text.js";

// A transaction has limits for its operations and for its size.
const PART = 100;
const PART_CHARACTERS = 1024 * 1024;
// Refusals that depend on the keys: too many, not permitted, too large, no space.
const ABOUT_KEYS = [400, 403, 413, 429];

export function importKeys(changed) {
  const file = el("input", { type: "file", accept: ".jsonl,application/json", required: true });
  const overwrite = el("input", { type: "checkbox" });
  return confirm({
    title: "Import keys",
    body: el("p", {}, "Takes a file of “Export”: one key on each line, with its full name. Leases are not imported."),
    input: [field("File", file), el("label", { class: "check" }, overwrite, "Overwrite keys that exist")],
    label: "Import",
    action: async () => {
      const options = { overwrite: overwrite.checked };
      const checked = [];
      try {
        const pairs = readExport(new Uint8Array(await file.files[0].arrayBuffer()), file.files[0].name);
        for (const part of divide(pairs)) checked.push(...(await check(part, options)));
      } catch (error) {
        throw new Error(`${error.message} Nothing was written.`);
      }
      await write(checked, options).finally(changed);
    },
  });
}

function* divide(pairs) {
  let part = [];
  let size = 0;
  for (const pair of pairs) {
    const length = pair.key.length + pair.value.length;
    if (part.length === PART || (part.length && size + length > PART_CHARACTERS)) {
      yield part;
      [part, size] = [[], 0];
    }
    part.push(pair);
    size += length;
  }
  if (part.length) yield part;
}

// Returns the pairs as parts that the cluster accepts. Halving finds the line that it refuses, or fits lower limits.
async function check(pairs, options) {
  try {
    await ask("check-import", { pairs, ...options });
    return [pairs];
  } catch (error) {
    if (!ABOUT_KEYS.includes(error.status)) throw new Error(sentence(error));
    if (pairs.length === 1) throw new Error(`Line ${pairs[0].line}, key ${showKey(pairs[0].key)}: ${sentence(error)}`);
  }
  const half = pairs.length >> 1;
  return [...(await check(pairs.slice(0, half), options)), ...(await check(pairs.slice(half), options))];
}

async function write(parts, options) {
  let [written, left] = [0, 0];
  for (const pairs of parts) {
    try {
      const answer = await ask("import", { pairs, ...options });
      written += answer.written;
      left += pairs.length - answer.written;
    } catch (error) {
      const unsure = ABOUT_KEYS.includes(error.status) ? "" : ` Up to ${pairs.length} more may have been written.`;
      throw new Error(
        `Stopped at line ${pairs[0].line}: ${sentence(error)} ${plural(written, "key")} written before it.${unsure}` +
          " Import the file again to finish.",
      );
    }
  }
  notice(`${plural(written, "key")} written, ${plural(left, "key")} left as they were.`);
}

function sentence(error) {
  return error.message.replace(/\.?$/, ".");
}
