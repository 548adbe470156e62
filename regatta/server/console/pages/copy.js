// Copies text to the clipboard and saves values to files.

import { call } from "./api.js";
import { h } from "./dom.js";
import { fromBase64, nameText, toBase64, toText } from "./format.js";
import { formatJson } from "./json.js";

const said_ms = 2000;

// Returns a button that copies the result of *read*, which may be a promise.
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
  // The clipboard API is unavailable on remote pages without TLS, but execCommand still works.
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
  // Replace bidi controls, which could disguise the file extension.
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

// Returns a complete value, given its first chunk in *pair*.
export async function readValue(table, key, pair) {
  const chunks = [fromBase64(pair.value)];
  for (let offset = chunks[0].length; offset < pair.size; offset += chunks.at(-1).length) {
    const next = await call("pair", { table: toBase64(table), key: toBase64(key), offset });
    if (next.mod_revision !== pair.mod_revision) throw new Error("the value changed while it was being read");
    chunks.push(fromBase64(next.value));
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}
