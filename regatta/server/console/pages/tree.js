// The keys of a table as rows of a tree, read page by page as they are looked at.

import { call } from "./api.js";
import { fromBase64, nameText, same, startsWith, toBase64 } from "./format.js";

const ahead = 1500; // rows below what is seen that are there before one comes to them

export class Tree {
  // *onchange* hears that rows have changed, and how many have come in above those that are seen.
  constructor({ table, prefix, separator, onchange }) {
    Object.assign(this, { table, separator, onchange });
    this.error = null; // of what was read last
    this.rows = [{ kind: "more", level: 0, prefix, after: new Uint8Array() }];
    this.loading = null;
  }

  // Reads what is missing up to some rows below the row *last*.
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
    const at = this.rows.indexOf(row); // what is above may have been opened or closed
    if (at >= 0) this.rows.splice(at, 1, ...fresh);
    this.loading = null;
    this.onchange(0);
  }

  // Reads again what is seen, the rows from *first* to *last*, and keeps what is open in it. Returns whether
  // it did: it can't while others are read. The row *held* stays where it is, else the first one. What has
  // changed since a revision, 0 for none, is noted in the rows; folders need the list of changes for that.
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

  // Puts the rows of a page in the place of those that it had. Rows that stay are the same objects.
  replace(page, fresh, since) {
    const begin = this.rows.findIndex((row) => row.page === page);
    if (begin < 0) return; // closed meanwhile
    const old = new Map(); // rows of the page with what is open in them
    let end = begin;
    let own = [];
    for (; end < this.rows.length && this.rows[end].level >= page.level; end++) {
      const row = this.rows[end];
      if (row.level > page.level) own.push(row);
      else if (row.page !== page) break;
      else old.set(`${row.kind} ${row.key}`, (own = [row]));
    }
    const next = this.rows[end]; // of the next page, if that was read
    const more = fresh.at(-1)?.kind === "more" ? fresh.at(-1) : null;
    if (more && next?.page && next.level === page.level && same(next.page.after, more.after)) fresh.pop();
    // Other pages begin elsewhere now: they are read anew when somebody looks at them.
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
    const answer = await call("keys", fields);
    const rows = answer.entries.map(([key, revision, keyCount, hasMore]) => ({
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
    if (answer.after) rows.push({ kind: "more", level, prefix, after: fromBase64(answer.after), page });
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

  // Reads again what could not be read.
  retry(index) {
    this.rows[index] = { ...this.rows[index], kind: "more" };
    this.onchange(0);
  }

  // Returns where a key is, or else the closed folder that it is in; -1 if neither is there.
  find(wanted) {
    return this.rows.findIndex(({ kind, key, isOpen }) =>
      kind === "folder"
        ? !isOpen && same(key, wanted.subarray(0, key.length))
        : kind === "key" && same(key, wanted),
    );
  }

  // Returns the folder that a row is in, -1 if it is in none.
  above(index) {
    const { level } = this.rows[index];
    return this.rows.findLastIndex((row, at) => at < index && row.level < level);
  }
}

// What names look like that have parts. Times have colons, too, and addresses, files and numbers have dots.
const parted = { "/": /\//, ":": /^[^\d:@][^:@]*:/, ".": /^[a-z_][\w-]*(\.[\w-]+)+$/i, "|": /\|/ };

// Returns what most of some keys are parted by, "" if it is nothing.
export async function guessSeparator(table) {
  const answer = await call("keys", { table: toBase64(table), limit: 100 });
  const names = answer.entries.map(([key]) => nameText(fromBase64(key)));
  const isParted = ([separator, pattern]) => {
    const found = names.filter((name) => pattern.test(name));
    // A dot is one only if folders would have several keys.
    const folders = new Set(found.map((name) => name.split(separator)[0]));
    return found.length * 2 > names.length && (separator !== "." || folders.size * 2 <= found.length);
  };
  return Object.entries(parted).find(isParted)?.[0] ?? "";
}
