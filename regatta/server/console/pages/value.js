// Shows one value as text, JSON or hex, with commands that read it.

import { call } from "./api.js";
import { commands } from "./commands.js";
import { copyButton, readValue, saveButton } from "./copy.js";
import { drawDeletion } from "./deletion.js";
import { choose, facts, fill, h, note, whole } from "./dom.js";
import { canEdit, edit, remove, whyReadOnly } from "./edit.js";
import {
  address,
  count,
  fromBase64,
  hexLine,
  historyAddress,
  isText,
  size,
  time,
  toBase64,
  toText,
} from "./format.js";
import { formatJson } from "./json.js";
import { marked, name } from "./marks.js";

const hex_bytes_max = 16 * 1024;

export function openKey(state, key) {
  state.key = key;
  state.history = null;
  state.news ??= h("div", { class: "news", role: "status" });
  state.news.replaceChildren();
  state.end ??= h("span");
  showEnd(state, 0);
  state.drawValueControls = null;
  state.revision = 0; // of the displayed value
  state.chosen = {}; // the selected view in each group of buttons, by the group's label
  if (key) showValue(state, key);
  else fill(state.panes.value, state.table && note("Choose a key to see its value."));
}

// Updates the displayed value if it was changed or deleted.
export const refreshValue = (state) => state.key && !state.history && showValue(state, state.key);

async function showValue(state, key) {
  const { panes, table } = state;
  let pair;
  try {
    pair = await call("pair", { table: toBase64(table), key: toBase64(key) });
  } catch (error) {
    const isOld = state.revision && !error.status; // the page already shows that contact is lost
    if (state.key !== key || state.history || isOld) return;
    showEnd(state, 0);
    if (error.status === 404 && isRead(state)) showNews(state, "was deleted");
    else
      fill(panes.value, bar(table, key), state.status, drawDeletion(state) ?? note(error.message, "problem"));
    return;
  }
  if (state.key !== key || state.history) return; // something else was selected in the meantime
  showEnd(state, pair.deadline_ms);
  if (state.revision === pair.mod_revision) return; // unchanged
  if (isRead(state)) return showNews(state, "changed", () => openKey(state, key));
  const isNews = state.revision > 0;
  state.revision = pair.mod_revision;
  const value = fromBase64(pair.value);
  const isCut = value.length < pair.size;
  const known = facts(
    size(pair.size),
    `changed at revision ${count(pair.mod_revision)}`,
    pair.create_revision !== pair.mod_revision && `created at ${count(pair.create_revision)}`,
    `the table is at ${count(pair.table_revision)}`,
  );
  known.append(state.end);
  fill(
    panes.value,
    bar(state.table, key, actions(state, key, pair, isCut ? null : toText(value))),
    state.status,
    known,
    isCut &&
      note(`Only the first ${size(value.length)} are shown. Copy and Save use the whole value.`, "warning"),
    choice(state, "Value as", views(value, isCut), takeOut(table, key, pair, toText(value, isCut))),
    h("h3", null, "On the command line"),
    commandChoice(state, key),
    state.news,
  );
  if (isNews) showNews(state, "changed");
}

// Shows the expiry time (0 for none). Browse reloads the key at that time, since renewals send no event.
function showEnd(state, deadline_ms) {
  state.deadline_ms = deadline_ms;
  const text = `expires at ${time(new Date(deadline_ms))} unless renewed`;
  state.end.textContent = deadline_ms ? ` · ${whole(text)}` : "";
}

// Returns whether the user is reading or editing the displayed value, so that it must not be replaced.
function isRead({ panes, revision }) {
  const pane = panes.value;
  const selection = getSelection();
  return (
    revision > 0 &&
    (Boolean(document.querySelector("dialog[open]")) ||
      [pane, ...pane.querySelectorAll("pre")].some((one) => one.scrollTop > 0) ||
      (!selection.isCollapsed && pane.contains(selection.anchorNode)))
  );
}

// Shows a notice below the value that it was changed or deleted. *show*, if given, displays the new value.
function showNews(state, what, show) {
  const button = show && h("button", { type: "button", onclick: show }, "Show it");
  state.news.replaceChildren(`This key ${what} at ${time(new Date())}.`, button ?? "");
  state.onnews?.(what);
}

function bar(table, key, ...buttons) {
  return h(
    "div",
    { class: "bar" },
    h("a", { class: "back", href: address(table) }, "‹ Keys"),
    h("h2", { class: "code" }, name(key)),
    h("a", { href: historyAddress(table, key) }, "History"),
    buttons,
  );
}

// Returns the buttons that copy a value (only if it is text) and save it.
function takeOut(table, key, pair, text) {
  const read = () => readValue(table, key, pair);
  return [isText(text) && copyButton(async () => toText(await read())), saveButton(read, key)];
}

function views(value, isCut) {
  if (!value.length) return { Text: () => note("The value is empty.") };
  const text = toText(value, isCut);
  const found = {};
  const json = text !== null && !isCut ? formatJson(text) : null;
  if (json) found.JSON = () => h("pre", { tabindex: "0" }, json);
  if (isText(text)) found.Text = () => h("pre", { tabindex: "0" }, marked(text));
  found.Hex = () => {
    const lines = [];
    for (let offset = 0; offset < Math.min(value.length, hex_bytes_max); offset += 16)
      lines.push(hexLine(value, offset));
    if (value.length > hex_bytes_max) lines.push(`… the first ${size(hex_bytes_max)}`);
    return h("pre", { class: "hex", tabindex: "0" }, lines.join("\n"));
  };
  return found;
}

function commandChoice(state, key) {
  const texts = commands(state.node.client, state.table, key);
  const views = Object.entries(texts).map(([title, text]) => [
    title,
    () => h("pre", { tabindex: "0" }, marked(text)),
  ]);
  const chosen = () => texts[state.chosen.Command] ?? Object.values(texts)[0];
  return choice(state, "Command", Object.fromEntries(views), copyButton(chosen, "Copy command"));
}

// Returns one of several views, each built by a function, with buttons to switch between them.
function choice(state, label, views, ...others) {
  const titles = Object.keys(views);
  const chosen = titles.includes(state.chosen[label]) ? state.chosen[label] : titles[0];
  const place = h("div", null, views[chosen]());
  const buttons = choose(label, titles, chosen, (title) => {
    state.chosen[label] = title;
    fill(place, views[title]());
  });
  return h("div", { class: "choice" }, h("div", { class: "bar" }, buttons, others), place);
}

function actions(state, key, pair, text) {
  if (!state.node.can_write) return [];
  const { table } = state;
  const old = { table, key, text, revision: pair.mod_revision };
  const buttons = [
    canEdit(text) && h("button", { type: "button", onclick: () => edit(state, old) }, "Edit"),
    h("button", { type: "button", onclick: () => remove(state, old) }, "Delete"),
  ].filter(Boolean);
  state.drawValueControls = () => {
    for (const button of buttons) button.hidden = Boolean(whyReadOnly(state));
  };
  state.drawValueControls();
  return buttons;
}
