// The list of all tables, with a filter.

import { call } from "./api.js";
import { h, note, renew } from "./dom.js";
import { edit } from "./edit.js";
import { tableMarks } from "./following.js";
import { address, count, fromBase64, nameText, same } from "./format.js";
import { health } from "./health.js";
import { List } from "./list.js";
import { name } from "./marks.js";
import { quotaMark } from "./quotas.js";

const tables_max = 1000; // per request

export async function listTables(state) {
  let shown = [];
  const list = new List({
    label: "Tables",
    role: "listbox",
    item: "option",
    render: (index) => drawRow(shown[index]),
    onopen: (index) => (location.hash = address(shown[index].key)),
  });
  const filter = h("input", {
    type: "search",
    placeholder: "Filter",
    "aria-label": "Filter tables",
    oninput: () => {
      list.element.scrollTop = 0;
      draw();
    },
  });
  const notice = h("div");
  const { can_write, writes_make_tables } = state.node;
  const add = h("button", { type: "button", hidden: true, onclick: () => edit(state) }, "New table");
  state.panes.tables.append(
    h(
      "div",
      { class: "bar" },
      h("h2", null, "Tables"),
      can_write && add,
      h("div", { class: "fields" }, filter),
    ),
    notice,
    list.element,
  );

  function draw() {
    const words = filter.value.toLowerCase();
    shown = state.tables.filter((one) => one.label.toLowerCase().includes(words));
    list.active = shown.findIndex((one) => same(one.key, state.table));
    list.update(shown.length);
    state.drawCreation();
  }
  // A follower cluster can create only its local tables.
  state.drawCreation = () => {
    const follower = health.now?.follower;
    add.hidden = !writes_make_tables || !health.now || follower?.missing_local_tables.length === 0;
    const here = writes_make_tables ? "The first put creates one." : "Use `regatta tables create`.";
    const how = follower ? "Create them in the leader cluster." : here;
    const missing = filter.value ? "No tables match the filter." : `There are no tables yet. ${how}`;
    renew(notice, !shown.length && note(missing));
  };
  state.drawTables = draw;
  state.markTable = () => {
    draw();
    list.reveal(list.active);
  };
  state.refreshTables = async () => {
    state.tables = await readTables();
    draw();
  };
  state.loadTables = async () => {
    await state.refreshTables();
    list.reveal(list.active);
  };
  await state.loadTables();
}

function drawRow({ key, following, quotas, has_sizes, key_count }) {
  const [state] = tableMarks(following);
  const keys = has_sizes && h("small", null, count(key_count));
  const details = [state, quotaMark(quotas), keys].filter(Boolean);
  // A third detail would leave no space for the name.
  return h("div", { class: "row" }, h("span", { class: "name" }, name(key)), details.slice(0, 2));
}

async function readTables() {
  const all = [];
  for (let after = ""; ; after = all.at(-1).name) {
    const { tables, count: left } = await call("tables", { after, limit: tables_max });
    all.push(...tables);
    if (!tables.length || tables.length >= left) break;
  }
  for (const one of all) {
    one.key = fromBase64(one.name);
    one.label = nameText(one.key);
  }
  return all;
}
