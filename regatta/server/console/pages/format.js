// Bytes, numbers and times as people read them.

const numbers = new Intl.NumberFormat("en");
const rates = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const encoder = new TextEncoder();
const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const controls = /[^\P{Cc}\n\r\t]/u; // which no text has, in any script

export const few = 10; // tables or topics, which nobody needs to filter

export const count = (value) => numbers.format(value);
export const rate = (value) => (value >= 100 ? numbers.format(Math.round(value)) : rates.format(value));

export function size(bytes) {
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${unit && bytes < 100 ? bytes.toFixed(1) : Math.round(bytes)} ${units[unit]}`;
}

export function duration(seconds) {
  if (seconds < 1) return `${rates.format(seconds * 1000)} ms`;
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });

// Returns the time of day, with the date if that isn't today.
export function time(date) {
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? clock.format(date) : `${day.format(date)}, ${clock.format(date)}`;
}

export function plural(value, one, many = `${one}s`) {
  return `${count(value)} ${value === 1 ? one : many}`;
}

// Bytes travel as base64.
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

export function toBase64(bytes) {
  let text = "";
  for (let begin = 0; begin < bytes.length; begin += 4096) {
    text += String.fromCharCode(...bytes.subarray(begin, begin + 4096));
  }
  return btoa(text);
}

export const fromText = (text) => encoder.encode(text);

// Returns whether bytes are the same; null stands for none.
export const same = (one, other) =>
  one === other ||
  Boolean(one && other && one.length === other.length && one.every((byte, index) => byte === other[index]));

export const startsWith = (bytes, prefix) => same(prefix, bytes.subarray(0, prefix.length));

// Returns a number below 0 if one key comes before the other, and 0 if they are the same.
export function compare(one, other) {
  const at = one.findIndex((byte, index) => byte !== other[index]);
  return at < 0 ? one.length - other.length : one[at] - (other[at] ?? -1);
}

// Returns whether a range that ends there has all keys from its beginning on.
export const isLast = (end) => end.length === 1 && !end[0];

// Returns the text that bytes are, null if they are none. One that goes on may break off in a character.
export function toText(bytes, goesOn = false) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: goesOn });
  } catch {
    return null;
  }
}

const hex = (value, digits = 2) => value.toString(16).padStart(digits, "0");

// Returns a name as text, with escapes if it is none.
export const nameText = (bytes) =>
  toText(bytes) ??
  Array.from(bytes, (byte) => (byte > 32 && byte < 127 ? String.fromCharCode(byte) : `\\x${hex(byte)}`)).join(
    "",
  );

export const isText = (text) => text !== null && !controls.test(text);

// In addresses of pages, bytes are as in those of the web.
const toPath = (bytes) =>
  Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~-]/.test(character) ? character : `%${hex(byte)}`;
  }).join("");

// Returns the address of a table in the console, or of a key in it.
export const address = (table, key) => `#browse/${toPath(table)}${key ? `/${toPath(key)}` : ""}`;

export function fromPath(path) {
  const bytes = [];
  for (const [, digits, character] of path.matchAll(/%([0-9a-fA-F]{2})|(.)/gsu)) {
    bytes.push(...(digits ? [parseInt(digits, 16)] : fromText(character)));
  }
  return Uint8Array.from(bytes);
}

// Returns a line of a hex dump, for 16 bytes.
export function hexLine(bytes, offset) {
  const part = bytes.subarray(offset, offset + 16);
  const digits = Array.from(part, (byte, index) => hex(byte) + (index === 7 ? " " : "")).join(" ");
  const shown = Array.from(part, (byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·")).join(
    "",
  );
  return `${hex(offset, 6)}  ${digits.padEnd(49)} ${shown}`;
}
