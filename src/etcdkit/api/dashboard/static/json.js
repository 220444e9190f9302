// JSON laid out for reading. Only the white space between tokens changes: parsing and printing would round numbers
// above 2^53, drop repeated names and sort names that are numbers.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
// The size of the layout grows with the square of the depth.
const DEPTH_MAX = 64;

// Returns whether the text is a JSON object or array.
export function isJson(text) {
  try {
    JSON.parse(text.replace(/^\ufeff/, ""));
    return /^\s*[[{]/.test(text);
  } catch {
    return false;
  }
}

// Returns the text with one member on each line; null if it is no JSON, or is nested too deeply.
export function indentJson(text) {
  if (!isJson(text)) return null;
  const parts = [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(depth)}`;
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") {
      depth += 1;
      if (depth > DEPTH_MAX) return null;
      parts.push(token, newLine());
    } else if (token === "}" || token === "]") {
      depth -= 1;
      parts.push(newLine(), token);
    } else if (token === ",") parts.push(token, newLine());
    else if (token === ":") parts.push(": ");
    else parts.push(token.startsWith('"') ? token : token.replace(/\s/g, ""));
  }
  return parts.join("");
}
