// Formats bytes, numbers and times for display.

const numbers = new Intl.NumberFormat("en");
const rates = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const encoder = new TextEncoder();
const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const controls = /[^\P{Cc}\n\r\t]/u; // control characters that do not occur in text of any script

export const few = 10; // up to this many tables or topics need no filter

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

const unknown_lag_ms = 1e12;
const lagUnits = [
  ["days", 86_400_000, 2],
  ["h", 3_600_000, 2],
  ["min", 60_000, 2],
  ["s", 1000, 0],
];

export const isKnown = (lag_ms) => lag_ms < unknown_lag_ms;

// Formats a replication lag or delay. It is rounded up, so that data never looks newer than it is.
export function lag(lag_ms) {
  if (!isKnown(lag_ms)) return "unknown";
  const [unit, unit_ms] = lagUnits.find(([, unit_ms, count_min]) => lag_ms >= count_min * unit_ms);
  return `${count(Math.ceil((lag_ms * 10) / unit_ms) / 10)} ${unit}`;
}

// Formats a local time as the command line does, so that --at and --to take it as the same moment.
export function time(date) {
  const offset_ms = -date.getTimezoneOffset() * 60_000;
  const local = new Date(date.getTime() + offset_ms).toISOString().slice(0, -1).replace("T", " ");
  return `${local}${offset_ms < 0 ? "-" : "+"}${new Date(Math.abs(offset_ms)).toISOString().slice(11, 16)}`;
}

export function plural(value, one, many = `${one}s`) {
  return `${count(value)} ${value === 1 ? one : many}`;
}

// The API carries bytes as base64.
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

export function toBase64(bytes) {
  let text = "";
  for (let begin = 0; begin < bytes.length; begin += 4096) {
    text += String.fromCharCode(...bytes.subarray(begin, begin + 4096));
  }
  return btoa(text);
}

export const fromText = (text) => encoder.encode(text);

// Returns whether two byte arrays are equal; either may be null.
export const same = (one, other) =>
  one === other ||
  Boolean(one && other && one.length === other.length && one.every((byte, index) => byte === other[index]));

export const startsWith = (bytes, prefix) => same(prefix, bytes.subarray(0, prefix.length));

// Compares two keys: negative if the first sorts before the second, 0 if they are equal.
export function compare(one, other) {
  const at = one.findIndex((byte, index) => byte !== other[index]);
  return at < 0 ? one.length - other.length : one[at] - (other[at] ?? -1);
}

// Returns whether a range end is the single zero byte that means "no upper limit".
export const isLast = (end) => end.length === 1 && !end[0];

// Decodes UTF-8, or returns null if it is invalid. With *goesOn*, the bytes may end within a character.
export function toText(bytes, goesOn = false) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: goesOn });
  } catch {
    return null;
  }
}

const hex = (value, digits = 2) => value.toString(16).padStart(digits, "0");

// Returns a name as text, with hex escapes if it is not UTF-8.
export const nameText = (bytes) =>
  toText(bytes) ??
  Array.from(bytes, (byte) => (byte > 32 && byte < 127 ? String.fromCharCode(byte) : `\\x${hex(byte)}`)).join(
    "",
  );

export const isText = (text) => text !== null && !controls.test(text);

// Percent-encodes bytes, for the URLs of the console and of the API.
export const toPath = (bytes) =>
  Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~-]/.test(character) ? character : `%${hex(byte)}`;
  }).join("");

// Returns the console URL of a table, or of a key in it.
export const address = (table, key) => `#browse/${toPath(table)}${key ? `/${toPath(key)}` : ""}`;

// Returns the console URL of the history of a key, or of a whole table.
export const historyAddress = (table, key) => `${address(table, key)}${key ? "" : "/"}/history`;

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
