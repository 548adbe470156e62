// The keys of a table, as a tree or a flat list, with the controls that filter them.

import { drawDeletion } from "./deletion.js";
import { fill, h, markChange, note, renew } from "./dom.js";
import { edit, selectedTable, whyReadOnly } from "./edit.js";
import { tableStatus } from "./following.js";
import { address, count, fromText, historyAddress, nameText, same } from "./format.js";
import { openHistory } from "./history.js";
import { List } from "./list.js";
import { name } from "./marks.js";
import { quotaMeters } from "./quotas.js";
import { Scope } from "./scope.js";
import { search } from "./search.js";
import { Tree, guessSeparator } from "./tree.js";
import { openKey } from "./value.js";

const pause_ms = 120; // delay before loading a value while the user moves through the list
const typing_ms = 250;
const indents_max = 12; // more would leave no space for names
const separators = { "": "Flat", "/": "a/b", ":": "a:b", ".": "a.b", "|": "a|b" };

// *described* resolves once the table's details are known.
export async function listKeys(state, described) {
  const { panes, table } = state;
  const separator = h("select", { "aria-label": "Folder separator" });
  const prefix = h("input", {
    type: "search",
    placeholder: "Key prefix",
    "aria-label": "Key prefix",
  });
  const text = h("input", {
    type: "search",
    placeholder: "Search key names",
    "aria-label": "Search key names",
  });
  const reason = h("small");
  const add = h("button", { type: "button", onclick: () => edit(state, { table }) }, "New key");
  const status = h("div", { class: "table-status" });
  const quotas = h("div", { class: "quotas" });
  const scope = new Scope(() => {
    prefix.value = "";
    state.reload();
  });
  state.drawKeyControls = () => {
    const why = whyReadOnly(state);
    const { following } = selectedTable(state) ?? {};
    add.hidden = Boolean(why);
    reason.hidden = !why || why === following?.obstacle; // the status gives that reason
    reason.textContent = why;
    renew(status, tableStatus(following));
    renew(quotas, quotaMeters(state.details.quotas));
  };
  state.drawKeyControls();
  const place = h("div", { class: "fills" });
  fill(
    panes.keys,
    h(
      "div",
      { class: "bar" },
      h("a", { class: "back", href: "#browse" }, "‹ Tables"),
      h("h2", null, name(table)),
      h("a", { href: historyAddress(table) }, "Recent changes"),
      reason,
      state.node.can_write && add,
      status,
      quotas,
      scope.element,
      h("div", { class: "fields" }, prefix, separator),
      h("div", { class: "fields" }, text),
    ),
    place,
  );
  await described;
  const first = scope.narrow(state.details.prefixes, new Uint8Array(), state.key);
  // The tree shows an error, if there is one.
  const guess = state.details.deletion ? "" : await guessSeparator(table, first).catch(() => "");
  if (!place.isConnected) return; // another table was selected in the meantime
  for (const [value, label] of Object.entries(separators))
    separator.append(h("option", { value, selected: value === guess }, label));

  state.reload = () => {
    const { prefixes, deletion } = state.details;
    const begin = scope.narrow(prefixes, fromText(prefix.value));
    separator.disabled = Boolean(text.value);
    state.live.follow(deletion ? null : table, begin);
    const isOther = !same(begin, state.prefix);
    state.prefix = begin;
    if (isOther && state.history && !state.key) openHistory(state, null);
    if (deletion) {
      state.seek = state.refreshKeys = null;
      fill(place, drawDeletion(state));
    } else if (text.value) fill(place, drawFound(state, begin, text.value));
    else fill(place, drawTree(state, begin, fromText(separator.value)));
  };
  separator.onchange = state.reload;
  let timer = 0;
  prefix.oninput = text.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(state.reload, typing_ms);
  };
  state.reload();
}

function drawFound(state, prefix, text) {
  const { table } = state;
  const all = prefix.length ? 0 : (selectedTable(state)?.key_count ?? 0);
  state.seek = null;
  const onopen = (key) => (location.hash = address(table, key));
  const found = search({ table, prefix, text, all, onlook: lookSoon(state), onopen });
  // Without a list of changes, the results stay as they are.
  state.refreshKeys = (changes) => {
    if (changes) found.update(changes);
    return true;
  };
  return found.elements;
}

// Returns a function that shows a key's value once the selection rests on it; null cancels that.
function lookSoon(state) {
  let timer = 0;
  return (key) => {
    clearTimeout(timer);
    const isWide = getComputedStyle(state.panes.value).display !== "none";
    if (key && isWide) timer = setTimeout(() => lookAt(state, key), pause_ms);
  };
}

function drawTree(state, prefix, separator) {
  const look = lookSoon(state);
  let marked = null; // the selected row
  let held = -1; // the row that keeps its position while others are added or removed
  let sought = state.key; // the key in the URL, until it is found or the user moves the selection
  const notice = h("div");
  const list = new List({
    label: `Keys of ${nameText(state.table)}`,
    role: "tree",
    item: "treeitem",
    render: (index) => drawRow(tree.rows[index]),
    onseen: (last) => tree.read(last),
    onmove: (index) => {
      marked = tree.rows[index];
      sought = null;
      look(marked.kind === "key" ? marked.key : null);
    },
    onopen: (index) => {
      look(null);
      const { kind, key, isOpen } = tree.rows[index];
      if (kind === "folder") isOpen ? tree.close(index) : tree.open(index);
      else if (kind === "key") location.hash = address(state.table, key);
      else if (kind === "failed") tree.retry(index);
    },
    onkey: (pressed, index) => {
      const { kind, isOpen } = tree.rows[index];
      if (pressed === "ArrowRight" && kind === "folder") isOpen ? list.move(index + 1) : tree.open(index);
      else if (pressed === "ArrowLeft" && isOpen) tree.close(index);
      else if (pressed === "ArrowLeft" && tree.above(index) >= 0) list.move(tree.above(index));
      else return false;
      return true;
    },
  });
  const tree = new Tree({
    table: state.table,
    prefix,
    separator,
    onchange: (shift) => {
      if (marked) list.active = tree.rows.indexOf(marked); // rows may have been inserted above it
      list.update(tree.rows.length);
      list.shift(shift, held >= 0);
      renew(notice, describe(tree, prefix));
      if (sought) state.seek(sought);
    },
  });
  // Opens the folders that contain a key, as far as they are loaded, and selects it.
  state.seek = (key) => {
    sought = key;
    const index = tree.find(key);
    if (index < 0) return;
    if (tree.rows[index].kind === "folder") return tree.open(index);
    marked = tree.rows[index];
    sought = null;
    list.active = index;
    list.renew();
    list.reveal(index);
  };
  state.refreshKeys = (changes, since) => {
    held = list.held();
    return tree.refresh(...list.range(), held, changes, since);
  };
  list.element.classList.toggle("flat", !separator.length);
  list.update(tree.rows.length);
  return [notice, list.element];
}

function describe({ error, rows }, prefix) {
  if (!error)
    return !rows.length && note(prefix.length ? "No keys have this prefix." : "This table has no keys.");
  return note(error.message, "problem");
}

function drawRow({ kind, level, prefix, key, keyCount, hasMore, isOpen, changed }) {
  const row = h("div", {
    class: `row ${kind}`,
    "aria-level": level + 1,
    "aria-expanded": kind === "folder" ? String(isOpen) : null,
  });
  row.style.paddingInlineStart = `${16 + Math.min(level, indents_max) * 18}px`;
  if (kind === "more") row.append("…");
  else if (kind === "failed") row.append("Try again");
  else row.append(h("span", { class: "name" }, name(key.subarray(level ? prefix.length : 0))));
  if (kind === "folder")
    row.append(h("small", { title: "keys in this folder" }, `${count(keyCount)}${hasMore ? "+" : ""}`));
  return markChange(row, changed);
}

// Shows a key's value without adding an entry to the browser's history.
function lookAt(state, key) {
  history.replaceState(null, "", address(state.table, key));
  openKey(state, key);
}
