// Shows text in any script unchanged, but marks invisible characters and those that change the text
// direction. The character itself stays in the DOM, so that copied text is exact.

import { h } from "./dom.js";
import { nameText } from "./format.js";

const marks_max = 5000; // more would take the browser seconds to render

// Emoji joiners and variation selectors have a visible effect, so they are matched first and left unmarked.
// The same goes for ideographic variation selectors and CRLF.
const passing =
  String.raw`\p{RGI_Emoji}|\p{Emoji}\uFE0F\u20E3?` +
  String.raw`|\p{ExtPict}[\p{EMod}\uFE0F]*(?:\u200D\p{ExtPict}[\p{EMod}\uFE0F]*)*` +
  String.raw`|\p{Ideographic}[\u{E0100}-\u{E01EF}]|\r\n`;
const unseen = String.raw`[[\p{Cc}\p{DI}\p{Z}\uFFF9-\uFFFB]--[ \n\t\u3000]]`;
const inLines = new RegExp(`${passing}|(${unseen})`, "gv");
const inNames = new RegExp(String.raw`${passing}|(${unseen}|[\n\t\r]|^ | $)`, "gv");
// These characters are part of normal writing, and may occur in every word.
const common = /[\u{AD}\u{A0}\u200C\u200D\u202F]/u;

const codeOf = (character) => character.codePointAt(0).toString(16).toUpperCase().padStart(4, "0");

// Returns a text as a list of children for an element.
export function marked(text, pattern = inLines) {
  const found = [...text.matchAll(pattern)].filter(([, character]) => character);
  if (found.length > marks_max)
    return [text.replace(pattern, (all, character) => (character ? `\\u{${codeOf(character)}}` : all))];
  const parts = [];
  let end = 0;
  for (const { index, 1: character } of found) {
    const code = codeOf(character);
    const kind = common.test(character) ? "mark thin" : "mark";
    parts.push(
      text.slice(end, index),
      h("span", { class: kind, title: `U+${code}`, "data-code": code }, character),
    );
    end = index + character.length;
  }
  return [...parts, text.slice(end)].filter((part) => part !== "");
}

// Returns a table name or key on one line, isolated from the surrounding text direction.
export const name = (bytes) => h("bdi", null, marked(nameText(bytes), inNames));
