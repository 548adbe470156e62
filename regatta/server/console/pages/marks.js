// Text of any script as it is. What can't be seen in it, or turns the direction of what is around it, is
// marked: the character itself stays, so that copies are right.

import { h } from "./dom.js";
import { nameText } from "./format.js";

const marks_max = 5000; // then a browser would take seconds for them

// What joins emoji, or chooses their form, is seen by what it does: these come first and pass. So does a
// variant of an ideograph, and the end of a line.
const passing =
  String.raw`\p{RGI_Emoji}|\p{Emoji}\uFE0F\u20E3?` +
  String.raw`|\p{ExtPict}[\p{EMod}\uFE0F]*(?:\u200D\p{ExtPict}[\p{EMod}\uFE0F]*)*` +
  String.raw`|\p{Ideographic}[\u{E0100}-\u{E01EF}]|\r\n`;
const unseen = String.raw`[[\p{Cc}\p{DI}\p{Z}\uFFF9-\uFFFB]--[ \n\t\u3000]]`;
const inLines = new RegExp(`${passing}|(${unseen})`, "gv");
const inNames = new RegExp(String.raw`${passing}|(${unseen}|[\n\t\r]|^ | $)`, "gv");
// These belong to writing, and may be in every word.
const common = /[\u{AD}\u{A0}\u200C\u200D\u202F]/u;

const codeOf = (character) => character.codePointAt(0).toString(16).toUpperCase().padStart(4, "0");

// Returns a text in pieces for an element.
export function marked(text, pattern = inLines) {
  const found = [...text.matchAll(pattern)].filter(([, character]) => character);
  if (found.length > marks_max)
    return [text.replace(pattern, (all, character) => (character ? `\\u{${codeOf(character)}}` : all))];
  const pieces = [];
  let end = 0;
  for (const { index, 1: character } of found) {
    const code = codeOf(character);
    const kind = common.test(character) ? "mark thin" : "mark";
    pieces.push(
      text.slice(end, index),
      h("span", { class: kind, title: `U+${code}`, "data-code": code }, character),
    );
    end = index + character.length;
  }
  return [...pieces, text.slice(end)].filter((piece) => piece !== "");
}

// Returns a table's or a key's name in one line, whose direction is its own matter.
export const name = (bytes) => h("bdi", null, marked(nameText(bytes), inNames));
