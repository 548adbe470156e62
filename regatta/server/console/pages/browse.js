// The Browse page: tables, keys and one value side by side; on a phone, one pane at a time.

import { call, contact } from "./api.js";
import { connection } from "./commands.js";
import { fill, h, note, renew, repeat } from "./dom.js";
import { selectedTable } from "./edit.js";
import { tableStatus } from "./following.js";
import { address, fromPath, same, toBase64 } from "./format.js";
import { health } from "./health.js";
import { openHistory } from "./history.js";
import { listKeys } from "./keys.js";
import { Live, isOf } from "./live.js";
import { listTables } from "./tables.js";
import { openKey, refreshValue } from "./value.js";

const every_ms = 3000; // polling interval, for when there is no change stream
const live_ms = 500; // minimum time between refreshes, however many changes arrive
const tables_every = 4; // polls between refreshes of the table list, per 1,000 tables

export async function show(place, path, signal) {
  const node = await call("overview");
  connection.client = node.client;
  const panes = {
    tables: h("section", { "aria-label": "Tables", tabindex: "-1" }),
    keys: h("section", { "aria-label": "Keys", tabindex: "-1" }),
    value: h("section", { "aria-label": "Value", tabindex: "-1" }),
  };
  place.append(h("h1", { class: "unseen" }, "Browse"), panes.tables, panes.keys, panes.value);
  const state = { node, panes, place, table: undefined, key: null, history: null };
  state.details = {}; // of the selected table, from the route "table"
  state.status = h("div", { class: "table-status" }); // of the selected table, in the value pane
  // Navigates to a key, or reloads it if it is already shown.
  state.open = (table, key) => {
    if (key && same(table, state.table) && same(key, state.key) && !state.history) openKey(state, key);
    else location.hash = address(table, key);
  };
  state.live = new Live(paced(() => refresh(state), live_ms));
  signal.addEventListener("abort", () => state.live.follow(null));
  await listTables(state);
  go(state, path);
  // When contact returns, reload whatever could not be read while the node was down.
  const readAgain = () => {
    state.tableRevision = state.tableApplied = 0;
    state.live.forget();
  };
  contact.addEventListener("change", readAgain, { signal });
  let isFollower = health.now && Boolean(health.now.follower);
  const checkRole = async () => {
    const wasFollower = isFollower;
    isFollower = health.now && Boolean(health.now.follower);
    state.drawCreation();
    if (isFollower === wasFollower || (wasFollower === null && !isFollower)) return;
    await state.refreshTables().catch(() => {}); // the list is also refreshed periodically
    drawControls(state);
  };
  health.addEventListener("change", checkRole, { signal });
  let looks = 0;
  const look = async () => {
    const pages = Math.ceil((state.tables.length + 1) / 1000);
    if (++looks % (tables_every * pages) === 0) await state.refreshTables();
    await refreshDetails(state);
    await refresh(state);
    if (state.deadline_ms && state.deadline_ms <= Date.now()) await refreshValue(state);
  };
  repeat(look, every_ms, signal, h("div")); // each pane shows its own errors
  return (next) => go(state, next);
}

// Returns a throttled version of *act* that runs at most once per interval. The next poll reports errors.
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

// Updates the selected table's replication state, quotas and readable prefixes, and whether it is deleted.
async function refreshDetails(state) {
  const { table } = state;
  if (!table) return;
  const details = await call("table", { table: toBase64(table) }).catch((error) =>
    error.status === 404 ? {} : null,
  );
  if (table !== state.table) return;
  if (details) applyDetails(state, details);
  drawControls(state);
}

function applyDetails(state, details) {
  const differ = (one, other) => JSON.stringify(one) !== JSON.stringify(other);
  const before = state.details;
  state.details = details;
  const row = selectedTable(state);
  if (row && details.quotas) {
    const { following, quotas } = details;
    const isChanged = differ([row.following?.state, row.quotas], [following?.state, quotas]);
    Object.assign(row, { following, quotas });
    if (isChanged) state.drawTables();
  }
  if (differ([before.prefixes, before.deletion], [details.prefixes, details.deletion])) state.reload?.();
  if (differ(before.deletion, details.deletion)) {
    refreshValue(state);
    state.refreshTables().catch(() => {}); // the list is also refreshed periodically
  }
}

function drawControls(state) {
  renew(state.status, tableStatus(selectedTable(state)?.following));
  state.drawKeyControls?.();
  state.drawValueControls?.();
}

// Shows the table's changes, if there are any.
async function refresh(state) {
  const { table, live, tableRevision: since } = state;
  if (!table || !live.isBehind(state.key)) return;
  const changes = live.take();
  const { revision, applied } = await call("revision", { table: toBase64(table) }).catch((error) => {
    if (error.status === 404) return { revision: null, applied: null }; // the table was deleted
    live.forget();
    throw error;
  });
  // A table that was rewound may have other contents at the same revision.
  if (!same(table, state.table) || applied === state.tableApplied) return;
  if (revision === null) {
    await refreshDetails(state);
    state.reload?.();
  }
  const isChanged = !changes || !live.covers(state.key) || changes.some((one) => isOf(one, state.key));
  const [isDone] = await Promise.all([
    revision === null || state.refreshKeys?.(changes, since),
    state.history ? (isChanged || !state.key) && state.history.check() : isChanged && refreshValue(state),
  ]);
  if (!same(table, state.table)) return;
  if (isDone) Object.assign(state, { tableRevision: revision, tableApplied: applied });
  else live.forget();
}

function go(state, [table, key, view]) {
  const wanted = table ? fromPath(table) : null;
  const wantedKey = key ? fromPath(key) : null;
  const isHistory = Boolean(wanted) && view === "history";
  const open = isHistory ? openHistory : openKey;
  if (!same(wanted, state.table)) {
    state.table = wanted;
    state.seek = state.refreshKeys = state.reload = null; // until the keys have loaded
    state.tableRevision = state.tableApplied = 0;
    state.live.follow(null);
    state.prefix = null; // until it is known which keys the user may read
    state.details = {};
    renew(state.status, tableStatus(selectedTable(state)?.following));
    open(state, wantedKey);
    if (wanted) listKeys(state, refreshDetails(state));
    else fill(state.panes.keys, note("Choose a table."));
    state.markTable();
  } else if (!same(wantedKey, state.key) || isHistory !== Boolean(state.history)) {
    const { keys, value } = state.panes;
    // The focused element in the value pane is about to be removed.
    if (!wantedKey && !isHistory && value.contains(document.activeElement))
      keys.querySelector("[role=tree]")?.focus();
    open(state, wantedKey);
    if (wantedKey) state.seek?.(wantedKey);
  }
  state.place.dataset.pane = wantedKey || isHistory ? "value" : wanted ? "keys" : "tables";
}
