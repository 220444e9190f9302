// Reads a file of “Export”, also after an editor has saved it as UTF-8: one JSON object on each line.
//
//   {"key":"L2E=","value":"MQ==", ...}
//
// The first and the last line have a mark. client/keys/export_file.py has the rules.

import { showKey } from "./text.js";

const BEGIN = "export_begin";
const END = "export_end";

// Returns [{ key, value, line }], each key once. Throws at the first line that is wrong, and names it.
export function readExport(bytes, name) {
  const pairs = new Map();
  const lines = decode(bytes, name).split(/\r\n|\r|\n/);
  let [lastLine, unended] = [0, 0];
  lines.forEach((text, at) => {
    // This also removes the byte order marks of files that were joined.
    const trimmed = text.trim();
    if (!trimmed) return;
    lastLine = at + 1;
    const fields = readLine(trimmed, lastLine);
    unended += (BEGIN in fields) - (END in fields);
    if (BEGIN in fields && END in fields && Object.keys(fields).length === 2) return;
    const pair = readPair(fields, lastLine);
    const earlier = pairs.get(pair.key);
    if (!earlier) pairs.set(pair.key, pair);
    else if (earlier.value !== pair.value)
      throw wrong(pair.line, `the key ${showKey(pair.key)} has another value on line ${earlier.line}. Keep one`);
  });
  if (!lastLine) throw wrong(1, "the file is empty, so its export has failed or did not run");
  if (unended) {
    const [found, missing] = unended > 0 ? [BEGIN, END] : [END, BEGIN];
    const advice = `To import a part on purpose, remove "${found}"`;
    throw wrong(lastLine, `the file ends, and an export has no "${missing}", so keys are missing. ${advice}`);
  }
  return [...pairs.values()];
}

function decode(bytes, name) {
  try {
    // UTF-16 without a byte order mark is valid UTF-8, but JSON has no zero byte.
    if (!bytes.includes(0)) return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
  }
  throw new Error(`The file ${name} is not in UTF-8. Save it as UTF-8.`);
}

function readLine(text, line) {
  let fields = null;
  try {
    fields = JSON.parse(text);
  } catch {
    // Reported below, with the line's number.
  }
  if (fields === null || typeof fields !== "object" || Array.isArray(fields))
    throw wrong(line, 'expected one whole JSON object, such as {"key":"L2E=","value":"MQ=="}');
  if ("error" in fields && !("key" in fields)) throw wrong(line, "the export broke off here, so keys are missing");
  return fields;
}

function readPair(fields, line) {
  const [key, value] = ["key", "value"].map((name) => {
    const content = fields[name];
    if (content === undefined) throw wrong(line, `the field "${name}" is missing`);
    if (typeof content !== "string" || content.length % 4 || !/^[A-Za-z0-9+/]*={0,2}$/.test(content))
      throw wrong(line, `the field "${name}" is not base64`);
    // The same bytes have several spellings.
    return btoa(atob(content));
  });
  if (!key) throw wrong(line, "the key is empty");
  return { key, value, line };
}

function wrong(line, reason) {
  return new Error(`Line ${line}: ${reason}.`);
}
