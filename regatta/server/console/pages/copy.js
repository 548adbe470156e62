// Takes texts and values out of the browser.

import { call } from "./api.js";
import { h } from "./dom.js";
import { fromBase64, nameText, toBase64, toText } from "./format.js";
import { formatJson } from "./json.js";

const said_ms = 2000;

// Returns a button that copies what *read* returns, or a promise of it.
export const copyButton = (read, title = "Copy") => button(title, "Copied", async () => copy(await read()));

// Returns a button that saves a value as a file.
export const saveButton = (read, key) => button("Save", "Saved", async () => save(await read(), key));

function button(title, done, act) {
  const element = h("button", { type: "button", class: "quiet" }, title);
  element.onclick = async () => {
    element.disabled = true;
    try {
      await act();
      element.textContent = done;
    } catch (error) {
      element.textContent = `Failed: ${error.message}`;
    }
    element.disabled = false;
    element.focus();
    setTimeout(() => (element.textContent = title), said_ms);
  };
  return element;
}

async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // Browsers have no clipboard for pages that came without TLS from another machine, but know this.
  const area = h("textarea", { class: "unseen" });
  area.value = text;
  document.body.append(area);
  area.select();
  document.execCommand("copy");
  area.remove();
}

function save(bytes, key) {
  const text = toText(bytes);
  const kind = text === null ? "bin" : formatJson(text) ? "json" : "txt";
  // No character may turn a name around, so that it seems to end in another way.
  const stem =
    nameText(key)
      .split("/")
      .at(-1)
      .replace(/[\p{Cc}\p{Bidi_Control}]/gu, "_") || "value";
  const link = h("a", {
    href: URL.createObjectURL(new Blob([bytes])),
    download: /\.\w{1,5}$/.test(stem) ? stem : `${stem}.${kind}`,
  });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), said_ms);
}

// Returns all of a value, of which *pair* has the beginning.
export async function readValue(table, key, pair) {
  const pieces = [fromBase64(pair.value)];
  for (let offset = pieces[0].length; offset < pair.size; offset += pieces.at(-1).length) {
    const next = await call("pair", { table: toBase64(table), key: toBase64(key), offset });
    if (next.mod_revision !== pair.mod_revision) throw new Error("the value has changed meanwhile");
    pieces.push(fromBase64(next.value));
  }
  return new Uint8Array(await new Blob(pieces).arrayBuffer());
}
