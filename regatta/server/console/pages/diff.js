// Shows the difference between two values, line by line.

import { h, note } from "./dom.js";
import { fromBase64, hexLine, isText, plural, size, toText } from "./format.js";
import { formatJson } from "./json.js";
import { marked } from "./marks.js";

const hex_bytes_max = 16 * 1024;
const around = 3; // unchanged lines that are shown next to a change
const lines_max = 2000; // shown
const steps_max = 4_000_000; // to find common lines; beyond that, all lines between count as replaced
const tags = { same: "span", removed: "del", added: "ins" };

// Returns the elements that compare two versions of a key. A missing version is null.
export function drawDiff(before, after) {
  const { sides, bytes_max } = toLines([before, after]);
  const lines = compareLines(...sides);
  const isCut = [before, after].some((pair) => pair?.size > bytes_max);
  const warning = isCut && note(`Only the first ${size(bytes_max)} are compared.`, "warning");
  if (lines.some(({ kind }) => kind !== "same")) return [warning, draw(folded(lines))];
  if (!before || !after) return note("The value is empty.");
  return [warning, note(isCut ? "These parts are the same." : "The values are the same.")];
}

// Returns the elements that show one version in full.
export function drawWhole(pair) {
  const { sides, bytes_max } = toLines([pair]);
  if (!pair.size) return note("The value is empty.");
  return [
    pair.size > bytes_max && note(`Only the first ${size(bytes_max)} are shown.`, "warning"),
    draw(sides[0].map((text) => ({ kind: "same", text }))),
  ];
}

// Returns the lines of each value in a form that all have in common: indented JSON, text or hex.
function toLines(pairs) {
  const values = pairs.map((pair) => fromBase64(pair?.value ?? ""));
  const isCut = values.map((value, index) => value.length < pairs[index]?.size);
  const texts = values.map((value, index) => toText(value, isCut[index]));
  if (!texts.every(isText)) return { sides: values.map(hexLines), bytes_max: hex_bytes_max };
  const indented = texts.map((text) => text && formatJson(text)?.map(textOf).join(""));
  // Indentation must not hide a change that affects only white space.
  const isJson = !indented.includes(undefined) && indented[0] !== indented[1];
  const lineEnd = isJson || texts.some((text) => /(?<!\r)\n/.test(text)) ? "\n" : "\r\n";
  // marked() escapes invisible characters if a text has too many of them to mark.
  const split = (text) => (text ? marked(text).map(textOf).join("").split(lineEnd) : []);
  return {
    sides: (isJson ? indented : texts).map(split),
    bytes_max: isCut.includes(true) ? values[isCut.indexOf(true)].length : Infinity,
  };
}

const textOf = (item) => item.textContent ?? item;

function hexLines(value) {
  const length = Math.ceil(Math.min(value.length, hex_bytes_max) / 16);
  return Array.from({ length }, (_, index) => hexLine(value, index * 16));
}

// Returns the lines of both sides in order, each with its kind: same, removed or added.
export function compareLines(before, after) {
  const [head, tail] = commonEnds(before, after);
  const middle = (lines) => lines.slice(head, lines.length - tail);
  return [
    ...before.slice(0, head).map(line("same")),
    ...align(middle(before), middle(after)),
    ...before.slice(before.length - tail).map(line("same")),
  ];
}

const line = (kind) => (text) => ({ kind, text });

// Returns how many items two lists have in common at their start, and at their end.
function commonEnds(one, other) {
  const most = Math.min(one.length, other.length);
  let head = 0;
  let tail = 0;
  while (head < most && one[head] === other[head]) head++;
  while (head + tail < most && one.at(-1 - tail) === other.at(-1 - tail)) tail++;
  return [head, tail];
}

// Keeps a longest common subsequence of the lines.
function align(before, after) {
  const found = [];
  let old = 0;
  let now = 0;
  if (before.length * after.length <= steps_max) {
    const common = commonLengths(before, after);
    while (old < before.length && now < after.length) {
      if (before[old] === after[now]) {
        found.push(line("same")(before[old++]));
        now++;
      } else if (common(old + 1, now) >= common(old, now + 1)) found.push(line("removed")(before[old++]));
      else found.push(line("added")(after[now++]));
    }
  }
  return [...found, ...before.slice(old).map(line("removed")), ...after.slice(now).map(line("added"))];
}

// Returns a function that gives the length of the longest common subsequence from two positions on.
function commonLengths(before, after) {
  const width = after.length + 1;
  const lengths = new Uint16Array((before.length + 1) * width);
  const common = (old, now) => lengths[old * width + now];
  for (let old = before.length - 1; old >= 0; old--) {
    for (let now = after.length - 1; now >= 0; now--) {
      lengths[old * width + now] =
        before[old] === after[now]
          ? common(old + 1, now + 1) + 1
          : Math.max(common(old + 1, now), common(old, now + 1));
    }
  }
  return common;
}

// Replaces each run of unchanged lines that are far from any change with its length.
function folded(lines) {
  const found = [];
  lines.forEach((one, index) => {
    const near = lines.slice(Math.max(0, index - around), index + around + 1);
    if (near.some(({ kind }) => kind !== "same")) found.push(one);
    else if (found.at(-1)?.skipped) found.at(-1).skipped++;
    else found.push({ ...one, skipped: 1 });
  });
  return found;
}

function draw(lines) {
  const skipped = (text) => h("span", { class: "skipped" }, `… ${text}`);
  const rows = lines.slice(0, lines_max).map((one, index) => {
    if (one.skipped > 1) return skipped(plural(one.skipped, "unchanged line"));
    return h(tags[one.kind], null, emphasized(one.text, counterpart(lines, index)?.text));
  });
  if (lines.length > lines_max) rows.push(skipped(plural(lines.length - lines_max, "more line")));
  return h("pre", { class: "diff", tabindex: "0" }, rows);
}

// Returns the other line if exactly one line was replaced with exactly one.
function counterpart(lines, index) {
  const first = lines[index].kind === "removed" ? index : index - 1;
  const kinds = [-1, 0, 1, 2].map((step) => lines[first + step]?.kind ?? "same");
  return kinds.join() === "same,removed,added,same" ? lines[first === index ? index + 1 : first] : null;
}

// Returns a line in which the words that differ from the *other* line are bold.
function emphasized(text, other) {
  if (other === undefined) return marked(text);
  const [words, others] = [text, other].map((one) => one.split(/([ -\/:-@[-`{-~])/));
  const [head, tail] = commonEnds(words, others);
  const part = (begin, end) => marked(words.slice(begin, end).join(""));
  const end = words.length - tail;
  return [part(0, head), h("b", null, part(head, end)), part(end)];
}
