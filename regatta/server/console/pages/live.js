// Watches a table, so that Browse shows changes as they happen without polling.

import { events } from "./api.js";
import { compare, fromBase64, isLast, same, startsWith, toBase64 } from "./format.js";

const streams_max = 3; // per browser: it allows six connections to a node, and other requests need some
const pause_ms = 5000; // before reopening a broken stream; until then Browse polls
const changes_max = 1000; // changes buffered; beyond that, any key counts as changed

export class Live {
  // *onchange* is called when take() has something to return.
  constructor(onchange) {
    this.onchange = onchange;
    this.end = new AbortController();
    this.lose();
  }

  // Switches to watching the keys of a table that have a prefix. A null table stops the watch.
  follow(table, prefix = new Uint8Array()) {
    if (table && same(table, this.table) && same(prefix, this.prefix)) return;
    this.end.abort();
    Object.assign(this, { table, prefix, after: "", end: new AbortController() });
    this.lose();
    if (table) this.run(this.end.signal);
  }

  // Returns the changes since the last call, or null if some are unknown.
  take() {
    const { changes, isComplete } = this;
    this.changes = [];
    this.isComplete = this.isOn;
    return isComplete ? changes : null;
  }

  // Returns whether there may be changes to take, or unwatched changes of the displayed *key*.
  isBehind(key) {
    return !this.isComplete || this.changes.length > 0 || !this.covers(key);
  }

  covers(key) {
    return !key || startsWith(key, this.prefix);
  }

  lose() {
    this.isOn = false; // whether all changes are being received
    this.forget();
  }

  // Forces a full reload.
  forget() {
    this.changes = [];
    this.isComplete = false;
    if (this.isOn) this.onchange();
  }

  async run(signal) {
    for (;;) {
      await untilSeen(signal);
      const until = AbortSignal.any([signal, whenHidden(signal)]);
      let isWell = false;
      let status = 0;
      try {
        isWell = await inSlot(() => this.listen(until));
      } catch (error) {
        status = error.status;
      }
      if (signal.aborted) return;
      if (isWell || until.aborted) continue; // resume after the last event
      this.lose();
      if (status === 400) this.after = ""; // the changes after that position are no longer known
      if (status === 403 || status === 404) {
        this.table = null; // until follow() is called again
        return;
      }
      await pause(signal);
    }
  }

  // Receives changes until the node ends the stream; returns whether to reconnect immediately.
  async listen(signal) {
    const fields = { table: toBase64(this.table), prefix: toBase64(this.prefix), after: this.after };
    for await (const { id, name, data } of events("changes", fields, signal)) {
      if (name === "reconnect" || name === "failed") return name === "reconnect";
      this.after = id || this.after;
      this.hear(data.changes ?? []);
    }
    return false;
  }

  hear(changes) {
    this.isOn = true;
    for (const { put, deleted, range_end } of changes) {
      const key = fromBase64(put?.key ?? deleted);
      this.changes.push({ isPut: Boolean(put), key, end: range_end && fromBase64(range_end) });
    }
    if (this.changes.length > changes_max) this.forget();
    else if (this.isBehind()) this.onchange();
  }
}

// Returns whether a change affects the key *wanted*, which may be null.
export function isOf({ key, end }, wanted) {
  if (!wanted) return false;
  if (!end) return same(key, wanted);
  return compare(key, wanted) <= 0 && (isLast(end) || compare(wanted, end) < 0);
}

// Runs *work* if one of the browser's stream slots is free; otherwise returns false.
async function inSlot(work) {
  for (let slot = 0; navigator.locks && slot < streams_max; slot++) {
    const name = `regatta-changes-${slot}`;
    const found = await navigator.locks.request(name, { ifAvailable: true }, async (lock) =>
      lock ? { isWell: await work() } : null,
    );
    if (found) return found.isWell;
  }
  return false; // also on remote pages without TLS, where the Web Locks API is unavailable
}

function untilSeen(signal) {
  if (!document.hidden) return null;
  return new Promise((resolve) => {
    document.addEventListener("visibilitychange", resolve, { once: true, signal });
    signal.addEventListener("abort", resolve, { once: true });
  });
}

// Returns a signal that aborts when the page is hidden.
function whenHidden(signal) {
  const hidden = new AbortController();
  document.addEventListener("visibilitychange", () => hidden.abort(), { once: true, signal });
  return hidden.signal;
}

const pause = (signal) =>
  new Promise((resolve) => {
    setTimeout(resolve, pause_ms);
    signal.addEventListener("abort", resolve, { once: true });
  });
