// Indents and highlights JSON. Numbers stay as written, since a parser would round long ones.

import { h } from "./dom.js";
import { marked } from "./marks.js";

const token = /("(?:[^"\\]|\\.)*")(\s*:)?|-?\d[\d.eE+-]*|true|false|null|[{}[\],]/g;
const coloured_max = 64 * 1024; // characters
// Beyond these limits, layout takes seconds or the indentation exhausts the browser's memory.
const lines_max = 20_000;
const depth_max = 100;

const beginsLikeJson = /^\s*[{[]/;

function parseError(text) {
  try {
    JSON.parse(text);
    return "";
  } catch (error) {
    return error.message;
  }
}

// Returns a warning if invalid JSON replaces a JSON value or starts like a JSON object; otherwise "".
export function flawOf(text, before) {
  const was = beginsLikeJson.test(before) && !parseError(before);
  const problem = was || /^\s*\{\s*"/.test(text) ? parseError(text) : "";
  if (!problem) return "";
  return `${was ? "The old value was JSON, but this is not" : "This is not valid JSON"}: ${problem}.`;
}

// Returns the children for a <pre>, or null if the text is not an object or array, or is too long or deep.
export function formatJson(text) {
  if (!beginsLikeJson.test(text) || parseError(text)) return null;
  const parts = [];
  let depth = 0;
  let lines = 0;
  let before = "";
  for (const [found, string, colon] of text.matchAll(token)) {
    const closes = found === "}" || found === "]";
    const isEmpty = closes && (before === "{" || before === "[");
    if (closes) depth--;
    if (before && !isEmpty && (closes || "{[,".includes(before))) {
      if (++lines > lines_max || depth > depth_max) return null;
      parts.push(`\n${"  ".repeat(depth)}`);
    }
    if (string)
      parts.push(h("span", { class: colon ? "name" : "string" }, marked(string)), colon ? ": " : "");
    else if (/[{}[\],]/.test(found)) parts.push(found);
    else parts.push(h("span", { class: "literal" }, found));
    if (found === "{" || found === "[") depth++;
    before = colon ? ":" : found;
  }
  return text.length > coloured_max
    ? marked(parts.map((part) => part.textContent ?? part).join(""))
    : parts;
}
