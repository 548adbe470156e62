// The keys of a table as rows of a tree, loaded page by page as they scroll into view.

import { call } from "./api.js";
import { fromBase64, nameText, same, startsWith, toBase64 } from "./format.js";

const ahead = 1500; // rows to preload below the visible ones

export class Tree {
  // *onchange* is called when rows change, with the number inserted above the visible ones.
  constructor({ table, prefix, separator, onchange }) {
    Object.assign(this, { table, separator, onchange });
    this.error = null; // from the last request
    this.rows = [{ kind: "more", level: 0, prefix, after: new Uint8Array() }];
    this.loading = null;
  }

  // Loads the next missing page, if it is at most `ahead` rows below the row *last*.
  async read(last) {
    const row = this.rows.slice(0, last + ahead).find(({ kind }) => kind === "more");
    if (!row || this.loading) return;
    this.loading = row;
    let fresh = [{ ...row, kind: "failed" }];
    try {
      fresh = await this.page(row);
      this.error = null;
    } catch (error) {
      this.error = error;
    }
    const at = this.rows.indexOf(row); // folders above may have been opened or closed
    if (at >= 0) this.rows.splice(at, 1, ...fresh);
    this.loading = null;
    this.onchange(0);
  }

  // Reloads the visible rows, *first* to *last*, keeping open folders open. Returns false if another load is
  // in progress. The row *held*, or else the first row, keeps its position. Rows changed after the revision
  // *since* (0 for none) are marked; marking folders requires the list of *changes*.
  async refresh(first, last, held, changes, since) {
    if (this.loading) return false;
    for (const row of this.rows) if (row.kind === "failed") row.kind = "more";
    const seen = this.rows.slice(first, last);
    const marker = this.rows[held] ?? seen.find(({ kind }) => kind === "key" || kind === "folder");
    const before = this.rows.indexOf(marker);
    this.error = null;
    for (const page of new Set(seen.map((row) => row.page).filter(Boolean))) {
      this.loading = page;
      try {
        this.replace(page, await this.page(page), since);
      } catch (error) {
        this.error = error;
        break;
      }
    }
    this.loading = null;
    for (const row of this.rows.slice(first, last + seen.length))
      if (row.kind === "folder" && changes?.some(({ key }) => startsWith(key, row.key)))
        row.changed = new Date();
    const now = this.rows.indexOf(marker);
    this.onchange(now < 0 ? 0 : now - before);
    return true;
  }

  // Replaces the rows of a page. Rows that remain keep their object identity.
  replace(page, fresh, since) {
    const begin = this.rows.findIndex((row) => row.page === page);
    if (begin < 0) return; // its folder was closed in the meantime
    const old = new Map(); // the page's rows, each with the rows of its open folder
    let end = begin;
    let own = [];
    for (; end < this.rows.length && this.rows[end].level >= page.level; end++) {
      const row = this.rows[end];
      if (row.level > page.level) own.push(row);
      else if (row.page !== page) break;
      else old.set(`${row.kind} ${row.key}`, (own = [row]));
    }
    const next = this.rows[end]; // the first row of the next page, if that is loaded
    const more = fresh.at(-1)?.kind === "more" ? fresh.at(-1) : null;
    if (more && next?.page && next.level === page.level && same(next.page.after, more.after)) fresh.pop();
    // The later pages now start at different keys: drop them, to be reloaded on demand.
    else while (end < this.rows.length && this.rows[end].level >= page.level) end++;
    const rows = fresh.flatMap((row) => {
      const [was, ...inside] = old.get(`${row.kind} ${row.key}`) ?? [];
      if (since && row.revision > since && row.revision !== was?.revision) row.changed = new Date();
      return was ? [Object.assign(was, row, { isOpen: was.isOpen }), ...inside] : [row];
    });
    this.rows.splice(begin, end - begin, ...rows);
  }

  async page(page) {
    const { level, prefix, after } = page;
    const fields = { table: this.table, prefix, separator: this.separator, after };
    for (const [name, bytes] of Object.entries(fields)) fields[name] = toBase64(bytes);
    const response = await call("keys", fields);
    const rows = response.entries.map(([key, revision, keyCount, hasMore]) => ({
      kind: keyCount ? "folder" : "key",
      level,
      prefix,
      key: fromBase64(key),
      revision,
      keyCount,
      hasMore,
      isOpen: false,
      page,
    }));
    if (response.after) rows.push({ kind: "more", level, prefix, after: fromBase64(response.after), page });
    return rows;
  }

  open(index) {
    const row = this.rows[index];
    row.isOpen = true;
    this.rows.splice(index + 1, 0, {
      kind: "more",
      level: row.level + 1,
      prefix: row.key,
      after: new Uint8Array(),
    });
    this.onchange(0);
  }

  close(index) {
    const { level } = this.rows[index];
    let end = index + 1;
    while (end < this.rows.length && this.rows[end].level > level) end++;
    this.rows[index].isOpen = false;
    this.rows.splice(index + 1, end - index - 1);
    this.onchange(0);
  }

  // Retries a page that failed to load.
  retry(index) {
    this.rows[index] = { ...this.rows[index], kind: "more" };
    this.onchange(0);
  }

  // Returns the index of a key, or of the closed folder that contains it; -1 if neither is loaded.
  find(wanted) {
    return this.rows.findIndex(({ kind, key, isOpen }) =>
      kind === "folder"
        ? !isOpen && same(key, wanted.subarray(0, key.length))
        : kind === "key" && same(key, wanted),
    );
  }

  // Returns the index of the folder that contains a row, or -1 at the top level.
  above(index) {
    const { level } = this.rows[index];
    return this.rows.findLastIndex((row, at) => at < index && row.level < level);
  }
}

// Patterns of hierarchical names. Times also contain colons, and addresses, files and numbers contain dots.
const parted = { "/": /\//, ":": /^[^\d:@][^:@]*:/, ".": /^[a-z_][\w-]*(\.[\w-]+)+$/i, "|": /\|/ };

// Returns the separator that most keys in a sample use, or "" if there is none.
export async function guessSeparator(table, prefix) {
  const response = await call("keys", { table: toBase64(table), prefix: toBase64(prefix), limit: 100 });
  const names = response.entries.map(([key]) => nameText(fromBase64(key)));
  const isParted = ([separator, pattern]) => {
    const found = names.filter((name) => pattern.test(name));
    // A dot counts as a separator only if the folders would contain several keys each.
    const folders = new Set(found.map((name) => name.split(separator)[0]));
    return found.length * 2 > names.length && (separator !== "." || folders.size * 2 <= found.length);
  };
  return Object.entries(parted).find(isParted)?.[0] ?? "";
}
