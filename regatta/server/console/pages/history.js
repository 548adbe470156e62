// Lists the recent changes of a table, or the versions of a key.

import { call } from "./api.js";
import { describeChange, drawRevision } from "./changes.js";
import { tableOperand } from "./commands.js";
import { facts, fill, h, note } from "./dom.js";
import { selectedTable } from "./edit.js";
import { address, count, duration, time, toBase64 } from "./format.js";
import { name } from "./marks.js";
import { showVersion } from "./version.js";

const gap = "The table was copied from the leader cluster; the changes before the copy are not all known.";

// Shows the history of a key in the value pane; without a key, that of the keys with the entered prefix.
export function openHistory(state, key) {
  state.key = key;
  state.deadline_ms = 0;
  state.drawValueControls = null;
  state.history = new History(state, key);
}

class History {
  constructor(state, key) {
    const { table, prefix } = state;
    Object.assign(this, { state, table, key });
    this.changes = []; // without a key, only the first few of each revision
    this.versions = []; // of a key, in the order of the list
    this.list = h("ol", { class: "changes", "aria-label": key ? "Versions" : "Changes" });
    this.extent = h("div");
    this.end = h("div");
    this.detail = h("div", { class: "version" });
    this.news = h("div", { class: "news", role: "status" });
    const title = key ? name(key) : ["Recent changes", prefix?.length > 0 && [" of ", name(prefix), "…"]];
    const bar = h(
      "div",
      { class: "bar" },
      h("a", { class: "back", href: address(table) }, "‹ Keys"),
      h("h2", { class: key && "code" }, title),
      key && h("a", { href: address(table, key) }, "Current value"),
    );
    const body = h("div", { class: "history" }, this.extent, this.list, this.end, key && this.detail);
    fill(state.panes.value, bar, state.status, body, this.news);
    if (!key && !prefix) return; // the list of keys opens the history again once it has a prefix
    this.fields = { table: toBase64(table), [key ? "key" : "prefix"]: toBase64(key ?? prefix) };
    this.loading = this.load("");
  }

  // Appends the page *after* a token; "" for the first.
  async load(after) {
    let page;
    try {
      page = await call(this.key ? "history" : "revisions", { ...this.fields, after });
    } catch (error) {
      fill(
        this.end,
        note(error.message, "problem"),
        error.status !== 403 && h("button", { type: "button", onclick: () => this.reopen() }, "Try again"),
      );
      return;
    }
    this.isLoaded = true;
    const changes = page.changes ?? page.revisions.flatMap((group) => group.changes);
    this.changes.push(...changes);
    if (this.key) this.addVersions(page);
    else this.list.append(...page.revisions.map((group) => drawRevision(this.table, this.fields, group)));
    fill(this.extent, describeExtent(page, this.table, selectedTable(this.state)?.following));
    const older = ({ currentTarget }) => {
      currentTarget.onclick = null;
      this.load(page.after);
    };
    const more = page.after !== "" && h("button", { type: "button" }, "Show older changes");
    if (more) more.onclick = older;
    const none = `${this.key ? "This key has" : "There have been"} no changes in this period.`;
    fill(
      this.end,
      changes.some(({ kind }) => kind === "TABLE_COPIED") && note(gap, "warning"),
      more || (!this.changes.length && page.retention_ms !== 0 && note(none)),
    );
    this.end.hidden = !this.end.hasChildNodes();
  }

  addVersions({ changes, after }) {
    const added = changes.map((change) => ({ ...change, at: change.revision }));
    // The value that the oldest change replaced can be read, although its own change is no longer known.
    const oldest = this.changes.at(-1);
    if (!after && oldest?.before)
      added.push({ revision: oldest.before, at: oldest.revision - 1, exists: true });
    for (const version of added) {
      const onclick = () => this.select(version);
      const button = h("button", { type: "button", class: "change", "aria-pressed": "false", onclick });
      fill(button, describeChange(version));
      this.list.append(h("li", null, button));
      this.versions.push(version);
    }
    // For a deleted key, begin with the version that would bring it back.
    const first = this.selected ?? this.versions.find(({ exists }) => exists) ?? this.versions[0];
    if (first) this.select(first);
  }

  select(version) {
    this.selected = version;
    this.list
      .querySelectorAll("button")
      .forEach((button, index) => button.setAttribute("aria-pressed", this.versions[index] === version));
    showVersion(this.state, this, version);
  }

  // Shows a notice if there are newer changes. The list stays as it is, since the user is reading it.
  async check() {
    await this.loading;
    if (!this.isLoaded || this.news.hasChildNodes()) return;
    const { changes } = await call("history", { ...this.fields, limit: 1 }).catch(() => ({ changes: [] }));
    if (!(changes[0]?.revision > (this.changes[0]?.revision ?? 0))) return;
    const button = h("button", { type: "button", onclick: () => this.reopen() }, "Show them");
    this.news.replaceChildren("There are newer changes.", button);
  }

  reopen() {
    openHistory(this.state, this.key);
  }
}

function describeExtent({ retention_ms, oldest_revision, oldest_time_ms }, table, following) {
  const where = following?.is_local === false ? " at the leader cluster" : "";
  if (retention_ms === 0) {
    const command = `\`regatta tables set-retention ${tableOperand(table)} --retention=1d\``;
    return note(`This table's history is off. To switch it on, run ${command}${where}.`);
  }
  return facts(
    `History since revision ${count(oldest_revision)}`,
    oldest_time_ms > 0 && time(new Date(oldest_time_ms)),
    retention_ms && `kept for up to ${duration(retention_ms / 1000)}`,
  );
}
