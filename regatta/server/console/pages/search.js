// Searches key names page by page, until the user stops it.

import { call } from "./api.js";
import { h, markChange, note, renew } from "./dom.js";
import { compare, count, fromBase64, isLast, nameText, plural, same, toBase64 } from "./format.js";
import { List } from "./list.js";
import { name } from "./marks.js";

const found_max = 1000; // results at a time; then the search waits for the user to continue

// Normalizes case and accents, as the node does.
const folded = (text) => text.normalize("NFC").toLowerCase();

// Returns the elements that show the results, and a function that updates them from a list of changes.
// *onlook* is called when a key is selected, and *onopen* when it is opened. *all* is the number of keys to
// search, or 0 if unknown.
export function search({ table, prefix, text, all, onlook, onopen }) {
  const found = []; // the matching keys in order, each with the time of its last change since the search
  let after = new Uint8Array();
  let isComplete = false;
  let searched = 0;
  let isStopped = false;
  const list = new List({
    label: "Search results",
    role: "listbox",
    item: "option",
    render: (index) => {
      const { key, changed } = found[index];
      return markChange(h("div", { class: "row" }, h("span", { class: "name" }, name(key))), changed);
    },
    onmove: (index) => onlook(found[index].key),
    onopen: (index) => onopen(found[index].key),
  });
  const said = h("span");
  const button = h("button", { type: "button", class: "quiet" }, "Stop");
  const problem = h("div");
  const state = h("div", { class: "searching", role: "status" }, said, button);

  async function run() {
    const enough = found.length + found_max;
    isStopped = false;
    button.textContent = "Stop";
    renew(problem);
    try {
      do {
        const fields = { table: toBase64(table), prefix: toBase64(prefix), text, after: toBase64(after) };
        const response = await call("search", fields);
        if (searched && !list.element.isConnected) return; // the user has navigated away
        found.push(...response.keys.map((key) => ({ key: fromBase64(key) })));
        searched += response.searched_count;
        after = fromBase64(response.after);
        isComplete = !after.length;
        draw();
      } while (after.length && !isStopped && found.length < enough);
    } catch (error) {
      renew(problem, note(error.message, "problem"));
    }
    button.textContent = "Continue";
    button.hidden = !after.length;
  }

  function draw() {
    const place = after.length && all ? `${count(searched)} of ${count(all)}` : count(searched);
    renew(said, `${count(found.length)} found in ${after.length ? place : `all ${plural(searched, "key")}`}`);
    list.update(found.length);
  }

  // Returns the index of a key, or the index at which it would be inserted.
  function placeOf(key) {
    let [low, high] = [0, found.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compare(found[middle].key, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  function change({ isPut, key, end }) {
    const at = placeOf(key);
    const exists = at < found.length && same(found[at].key, key);
    const isSearched = isComplete || compare(key, after) < 0;
    if (!isPut) found.splice(at, end ? (isLast(end) ? Infinity : placeOf(end) - at) : Number(exists));
    else if (exists) found[at].changed = new Date();
    else if (isSearched && folded(nameText(key)).includes(folded(text)))
      found.splice(at, 0, { key, changed: new Date() });
  }

  function update(changes) {
    const held = list.held();
    const [active, seen] = [found[list.active], found[held < 0 ? list.range()[0] : held]];
    const before = found.indexOf(seen);
    changes.forEach(change);
    list.active = found.indexOf(active);
    draw();
    if (found.includes(seen)) list.shift(found.indexOf(seen) - before, held >= 0);
  }

  button.onclick = () => (button.textContent === "Stop" ? (isStopped = true) : run());
  run();
  return { elements: [state, problem, list.element], update };
}
