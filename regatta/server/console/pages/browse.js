// Tables, the keys of one, and the value of one of these, side by side; on a phone one after the other.

import { call, contact } from "./api.js";
import { fill, h, note, repeat } from "./dom.js";
import { address, fromPath, same, toBase64 } from "./format.js";
import { listKeys } from "./keys.js";
import { Live, isOf } from "./live.js";
import { listTables } from "./tables.js";
import { openKey, refreshValue } from "./value.js";

const every_ms = 3000; // while changes don't come by themselves
const live_ms = 500; // between looks at what has changed, however much that is
const tables_every = 4; // looks, for each 1,000 of them

export async function show(place, path, signal) {
  const node = await call("overview");
  const panes = {
    tables: h("section", { "aria-label": "Tables", tabindex: "-1" }),
    keys: h("section", { "aria-label": "Keys", tabindex: "-1" }),
    value: h("section", { "aria-label": "Value", tabindex: "-1" }),
  };
  place.append(h("h1", { class: "unseen" }, "Browse"), panes.tables, panes.keys, panes.value);
  const state = { node, panes, place, table: undefined, key: null };
  // Goes to a key, or reads it anew where it is shown.
  state.open = (table, key) => {
    if (key && same(table, state.table) && same(key, state.key)) openKey(state, key);
    else location.hash = address(table, key);
  };
  state.live = new Live(paced(() => refresh(state), live_ms));
  signal.addEventListener("abort", () => state.live.follow(null));
  await listTables(state);
  go(state, path);
  // What could not be read while the node was gone is read then, too.
  const readAgain = () => {
    state.tableRevision = 0;
    state.live.forget();
  };
  contact.addEventListener("change", readAgain, { signal });
  let looks = 0;
  const look = async () => {
    const pages = Math.ceil((state.tables.length + 1) / 1000);
    if (++looks % (tables_every * pages) === 0) await state.refreshTables();
    await refresh(state);
    if (state.deadline_ms && state.deadline_ms <= Date.now()) await refreshValue(state);
  };
  repeat(look, every_ms, signal, h("div")); // what goes wrong is said where it is missing
  return (next) => go(state, next);
}

// Returns what does something soon, at most once in some time. What goes wrong is left to the next look.
function paced(act, every_ms) {
  let isWaiting = false;
  let isWanted = false;
  let last = 0;
  return async function next() {
    isWanted = true;
    if (isWaiting) return;
    isWaiting = true;
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, last + every_ms - Date.now())));
    last = Date.now();
    isWanted = false;
    await act().catch(() => {});
    isWaiting = false;
    if (isWanted) next();
  };
}

// Shows what has changed in the table, if anything has.
async function refresh(state) {
  const { table, live, tableRevision: since } = state;
  if (!table || !live.isBehind(state.key)) return;
  const changes = live.take();
  const { revision } = await call("revision", { table: toBase64(table) }).catch((error) => {
    if (error.status === 404) return { revision: null }; // there is no such table any more
    live.forget();
    throw error;
  });
  if (!same(table, state.table) || revision === since) return;
  if (revision === null) state.reload?.();
  const isChanged = !changes || !live.covers(state.key) || changes.some((one) => isOf(one, state.key));
  const [isDone] = await Promise.all([
    revision === null || state.refreshKeys?.(changes, since),
    isChanged && refreshValue(state),
  ]);
  if (!same(table, state.table)) return;
  if (isDone) state.tableRevision = revision;
  else live.forget();
}

function go(state, [table, key]) {
  const wanted = table ? fromPath(table) : null;
  const wantedKey = key ? fromPath(key) : null;
  if (!same(wanted, state.table)) {
    state.table = wanted;
    state.seek = state.refreshKeys = state.reload = null; // until the keys are there
    state.tableRevision = 0;
    state.live.follow(null);
    openKey(state, wantedKey);
    if (wanted) listKeys(state);
    else fill(state.panes.keys, note("Choose a table."));
    state.markTable();
  } else if (!same(wantedKey, state.key)) {
    const { keys, value } = state.panes;
    // What had the focus there is gone with the key.
    if (!wantedKey && value.contains(document.activeElement)) keys.querySelector("[role=tree]")?.focus();
    openKey(state, wantedKey);
    if (wantedKey) state.seek?.(wantedKey);
  }
  state.place.dataset.pane = wantedKey ? "value" : wanted ? "keys" : "tables";
}
