// Dialogs that change data: they ask for input or confirmation, and show errors.

import { call } from "./api.js";
import { drawDiff } from "./diff.js";
import { facts, focusLike, h, note, renew } from "./dom.js";
import { count, fromBase64, fromText, isText, nameText, same, time, toBase64 } from "./format.js";
import { health } from "./health.js";
import { flawOf } from "./json.js";
import { marked, name } from "./marks.js";

// Returns the selected table's entry in the list of tables, if it has one.
export const selectedTable = (state) => state.tables.find((one) => same(one.key, state.table));

// Returns why the table's keys cannot be changed here, or "" if they can.
export function whyReadOnly(state) {
  if (!state.node.can_write) return "read-only without --console.write";
  if (state.details.deletion) return "the table is deleted";
  const table = selectedTable(state);
  if (!table) return health.now?.follower ? "this follower cluster does not have the table" : "";
  return table.is_read_only ? "written by Kafka" : (table.following?.obstacle ?? "");
}

// Returns the line ending of a text, or undefined for mixed endings, which a browser would normalize.
const lineEndOf = (text) => ["\n", "\r\n", "\r"].find((end) => text.replace(/\r\n?|\n/g, end) === text);

// Returns whether a value (null if it is not text) can be edited without any other bytes changing.
export const canEdit = (text) => isText(text) && Boolean(lineEndOf(text));

// Prompts for a value, and for its table and key unless they are given, and stores it.
export function edit(state, { table, key, text = "", revision = 0 } = {}) {
  const local = health.now?.follower?.missing_local_tables.map((one) => nameText(fromBase64(one)));
  const tableInput = local
    ? h(
        "select",
        { class: "code" },
        local.map((value) => h("option", { value }, value)),
      )
    : h("input", { class: "code", required: true, autocomplete: "off" });
  const keyInput = h("input", { class: "code", required: true, autocomplete: "off" });
  const value = h("textarea", { class: "code", rows: "12", spellcheck: "false", dir: "auto" });
  value.value = text;
  const title = key ? "Edit the value" : table ? ["New key in ", name(table)] : "New table";
  const contents = [
    !table && [
      note("A table is created with its first key."),
      h("label", null, local ? "Local table " : "Table ", tableInput),
    ],
    key ? h("p", { class: "code" }, name(key)) : h("label", null, "Key ", keyInput),
    h("label", null, "Value ", value),
    marked(text).some((part) => part instanceof Node) &&
      note("The value contains invisible characters. They are kept unless you delete them."),
  ];
  const store = async () => {
    const place = { table: table ?? fromText(tableInput.value), key: key ?? fromText(keyInput.value) };
    const bytes = fromText(value.value.replaceAll("\n", lineEndOf(text)));
    await call("put", { ...inBase64(place), value: toBase64(bytes), revision });
    await changed(state, place, !key);
  };
  ask(state, title, [table && forwarding(state), contents], "Store", store, () => flawOf(value.value, text));
}

export function remove(state, { table, key, revision }) {
  const contents = [forwarding(state), h("p", { class: "code" }, name(key))];
  ask(state, "Delete this key?", contents, "Delete", async () => {
    await call("delete", { ...inBase64({ table, key }), revision });
    await changed(state, { table }, true);
  });
}

// Asks whether to restore a key's *version*. *preview* is the node's description of the effect.
export function restore(state, { table, key }, version, preview) {
  const { current, restored, revision } = preview;
  const effect = current ? "replaces the current value" : "creates the key again";
  const contents = [
    forwarding(state),
    h("p", { class: "code" }, name(key)),
    h("p", null, `The value of revision ${count(version.revision)} ${effect}, as a new revision.`),
    drawDiff(current, restored),
    restored.deadline_ms > 0 &&
      note(`The key will expire at ${time(new Date(restored.deadline_ms))} unless renewed.`, "warning"),
    current?.deadline_ms > 0 && !restored.deadline_ms && note("The key will no longer expire.", "warning"),
  ];
  ask(state, "Restore this version?", contents, "Restore", async () => {
    await call("restore", { ...inBase64({ table, key }), at: version.at, revision });
    await changed(state, { table, key }, !current);
  });
}

// Returns a warning if a write to the selected table takes effect beyond this cluster.
const forwarding = (state) =>
  selectedTable(state)?.following?.is_local === false &&
  note("This change is forwarded to the leader cluster, and reaches all of its followers.", "warning");

const inBase64 = ({ table, key }) => ({ table: toBase64(table), key: toBase64(key) });

// Shows a key after a write, and reloads the key list if a key was added or deleted.
async function changed(state, { table, key = null }, areOthers) {
  if (areOthers && same(table, state.table)) state.reload?.();
  state.open(table, key);
  if (areOthers) await state.loadTables();
}

// *doubt* returns a warning, if any. It is shown once, and submitting again overrides it.
function ask(state, title, contents, action, act, doubt = () => "") {
  const end = new AbortController();
  const opener = document.activeElement;
  const problem = h("p", { class: "problem", role: "alert" });
  const submit = h("button", { class: action === "Delete" ? "main danger" : "main" }, action);
  const cancel = h("button", { type: "button", class: "quiet" }, "Cancel");
  const heading = h("h2", { id: "asked" }, title);
  const where = health.now && facts(`Node ${health.now.name}`, `cluster ${health.now.cluster}`);
  const actions = h("div", { class: "actions" }, cancel, submit);
  const form = h("form", null, h("div", null, heading, where), contents, problem, actions);
  const dialog = h("dialog", { "aria-labelledby": "asked" }, form);

  const typed = () => Array.from(form.elements, (field) => field.value).join("\0");
  const before = typed();
  const isUnsaved = () => typed() !== before;
  // The close event fires late, and until then the browser would prompt before leaving the page.
  const close = () => {
    end.abort();
    dialog.close();
  };
  const leave = (event) => {
    event.preventDefault();
    if (!isUnsaved()) return close();
    renew(problem, "You have unsaved changes.");
    cancel.textContent = "Discard";
  };
  cancel.onclick = (event) => (cancel.textContent === "Cancel" ? leave(event) : close());
  // A page may cancel the closing of a dialog only once: a second Escape would close it.
  dialog.onkeydown = (event) => {
    if (event.key === "Escape") leave(event);
  };
  dialog.oncancel = leave;
  window.addEventListener("beforeunload", (event) => isUnsaved() && event.preventDefault(), end);
  state.onnews = (what) => submit.disabled || renew(problem, `This key ${what} in the meantime: reload it.`);
  dialog.onclose = () => {
    state.onnews = null;
    dialog.remove();
    const { keys, value } = state.panes;
    if (!opener.isConnected) focusLike(opener, value, keys.querySelector("[role=tree]"));
  };

  form.oninput = () => (submit.textContent = action);
  form.onsubmit = async (event) => {
    event.preventDefault();
    const flaw = doubt();
    if (flaw && submit.textContent === action) {
      renew(problem, flaw);
      submit.textContent = `${action} anyway`;
      return;
    }
    submit.disabled = true; // a cluster without a majority is slow to reject the write
    try {
      await act();
      close();
    } catch (error) {
      renew(problem, error.message);
    }
    submit.disabled = false;
  };
  document.body.append(dialog);
  dialog.showModal();
}
