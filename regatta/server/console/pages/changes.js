// The rows of a history: one for each change, or for a revision that has changed several keys.

import { call } from "./api.js";
import { fill, h, note } from "./dom.js";
import { count, fromBase64, historyAddress, time } from "./format.js";
import { marked, name } from "./marks.js";

// The label and the colour of each kind of change, except for puts.
const kinds = {
  DELETE: ["deleted", "bad"],
  EXPIRE: ["expired", "warn"],
  TTL_ADDED: ["TTL added", "warn"],
  TABLE_EMPTIED: ["table emptied", "bad"],
  TABLE_RESTORED: ["table restored", "warn"],
  TABLE_REPLACED: ["table replaced", "warn"],
  TABLE_ROLLED_BACK: ["table rolled back", "warn"],
  TABLE_DELETED: ["table deleted", "bad"],
  TABLE_COPIED: ["table copied", "warn"],
};

// Returns the list item of a revision. *fields* select the keys of the list.
export function drawRevision(table, fields, group) {
  const { changes, count: changeCount, has_more } = group;
  const [first] = changes;
  if (changeCount === 1 && !has_more) return h("li", null, drawChange(table, first, describeOrigin(first)));
  const names = changes.map((change, index) => [index > 0 && ", ", keysOf(change)]);
  const isCut = has_more || changeCount > changes.length;
  const amount = `${count(changeCount)}${has_more ? "+" : ""} keys`;
  const list = h("ol", { "aria-label": `Changes of revision ${count(first.revision)}` });
  const end = h("div", { class: "rest" });

  // Appends the page *after* a token; "" for the first.
  async function load(after) {
    const hadFocus = end.contains(document.activeElement);
    const button = (title, token) => {
      const element = h("button", { type: "button" }, title);
      element.addEventListener("click", () => load(token), { once: true });
      return element;
    };
    try {
      const page = await call("history", { ...fields, at: first.revision, after });
      const rows = page.changes.map((change) => h("li", null, drawChange(table, change)));
      list.append(...rows);
      if (hadFocus) rows[0]?.querySelector("a")?.focus();
      fill(end, page.after !== "" && button("Show more keys", page.after));
    } catch (error) {
      fill(end, note(error.message, "problem"), button("Try again", after));
    }
  }

  const summary = row([amount, "plain"], [names, isCut && ", …"], describeOrigin(first));
  const details = h("details", null, h("summary", { class: "change" }, summary), list, end);
  details.addEventListener("toggle", () => load(""), { once: true });
  return h("li", null, details);
}

// Returns the parts of a row in the versions of one key.
export function describeChange(version) {
  const when =
    version.time_ms > 0 ? time(new Date(version.time_ms)) : !version.kind && "before the history begins";
  return row(badgeOf(version), `Revision ${count(version.revision)}`, [when, byAuthor(version)]);
}

// Returns a change as a link to the history of its key, if it has one.
function drawChange(table, change, origin) {
  const parts = row(badgeOf(change), keysOf(change), origin);
  if (!change.key) return h("div", { class: "change" }, parts);
  return h("a", { class: "change", href: historyAddress(table, fromBase64(change.key)) }, parts);
}

const keysOf = ({ key }) => (key ? h("span", { class: "code" }, name(fromBase64(key))) : "All keys");
const byAuthor = ({ author }) => author && [" by ", h("bdi", null, marked(author))];

function describeOrigin(change) {
  const when = change.time_ms > 0 && ` · ${time(new Date(change.time_ms))}`;
  return [`revision ${count(change.revision)}`, when, byAuthor(change)];
}

function badgeOf({ kind, before }) {
  const put = before === null ? ["created", "good"] : ["changed", "plain"];
  return kind ? (kinds[kind] ?? put) : ["earlier", "plain"];
}

function row([label, colour], what, origin) {
  return [
    h("span", { class: `badge ${colour}` }, label),
    " ",
    h("span", { class: "what" }, what),
    origin && [" ", h("small", null, origin)],
  ];
}
