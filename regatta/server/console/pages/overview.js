// The Overview page: the node's health, its current and recent load, its tables and its resources.

import { call } from "./api.js";
import { chart } from "./chart.js";
import { choose, facts, h, note, renew, repeat, table, whole } from "./dom.js";
import { ownClusterName, tableMarks } from "./following.js";
import { address, count, duration, fromBase64, plural, rate, size } from "./format.js";
import { badge, health, nodeLink, nodeState, warnings } from "./health.js";
import { name } from "./marks.js";
import { quotaMark } from "./quotas.js";

const every_ms = 2000;
const slow_every_ms = 10_000; // for the tables and the charts
const periods = { "Last minute": "minute", "Since startup": "start" };

export async function show(place, _path, signal) {
  const notice = h("div");
  const state = h("section", { class: "state", "aria-label": "State" });
  const tiles = h("section", { class: "tiles", "aria-label": "Rates" });
  const calls = h("div");
  const tables = h("section");
  const resources = h("section");
  let period = "minute";
  let node = null;
  const drawCalls = () => renew(calls, listCalls(node.calls[period], node.bounds_s));
  const periodButtons = choose("Period", Object.keys(periods), "Last minute", (title) => {
    period = periods[title];
    drawCalls();
  });
  const callsSection = h(
    "section",
    null,
    h("div", { class: "bar" }, h("h2", null, "Requests"), periodButtons),
    calls,
  );
  const columns = h(
    "div",
    { class: "columns", hidden: true },
    h("div", null, callsSection, resources),
    tables,
  );
  place.append(notice, state, tiles, columns);
  const drawState = () => health.now && renew(state, describe(health));
  health.addEventListener("change", drawState, { signal });
  drawState();

  let looks = [];
  let slowSeen_ms = -Infinity;
  await repeat(
    async () => {
      node = await call("overview");
      if (performance.now() - slowSeen_ms >= slow_every_ms) {
        const [found, rates] = await Promise.all([
          call("tables", { order: "size", limit: 12 }),
          call("rates"),
        ]);
        looks = rates.looks;
        renew(tables, h("h2", null, "Largest tables"), listTables(found));
        slowSeen_ms = performance.now();
      }
      columns.hidden = false;
      renew(tiles, draw(node, looks));
      drawCalls();
      renew(resources, h("h2", null, "Resources"), listResources(node));
    },
    every_ms,
    signal,
    notice,
  );
}

function describe({ now, refusal }) {
  return [
    h("h1", null, now.name, " ", badge()),
    facts(
      `Cluster ${ownClusterName(now)}`,
      `version ${now.version}`,
      `running for ${duration(now.uptime_s)}`,
      plural(now.table_count, "table"),
    ),
    !refusal && now.problem && note(now.problem, "problem"), // a refusal is shown for the whole page
    warnings().map((text) => note(text, "warning")),
    now.members.length > 1 && [
      h("h2", { class: "unseen" }, "Nodes"),
      h(
        "ul",
        { class: "nodes" },
        now.members.map(({ id }) => h("li", null, nodeLink(id), " ", nodeState(id))),
      ),
    ],
  ];
}

function draw(node, looks) {
  const { elapsed_s, calls } = node.calls.minute;
  const tile = (title, value, unit, below, of) =>
    h(
      "div",
      { class: "tile" },
      h("h2", null, title),
      h("p", { class: "figure" }, rate(value), h("small", null, unit)),
      h("p", { class: "below" }, below),
      chart(
        title,
        looks.map((look) => [look.age_s, look[of]]),
      ),
    );
  const perSecond = (found, of) => found.reduce((all, one) => all + one[of], 0) / elapsed_s;
  const [reads, writes] = ["read", "write"].map((kind) => calls.filter((one) => one.kind === kind));
  const connections = node.connection_count;
  const waiting = `now, with ${plural(node.pending_write_count, "pending write")}`;
  return [
    tile("Reads", perSecond(reads, "count"), " / s", latency(reads, node.bounds_s), "reads"),
    tile("Writes", perSecond(writes, "count"), " / s", latency(writes, node.bounds_s), "writes"),
    tile("Failed requests", perSecond(calls, "failed_count"), " / s", "in the last minute", "failed"),
    tile("Connections", connections, "", waiting, "connections"),
  ];
}

function latency(calls, bounds_s) {
  const found = calls.filter((one) => one.cumulated.length);
  const sums = found.reduce((all, one) => one.cumulated.map((value, index) => value + (all[index] ?? 0)), []);
  return `in the last minute${sums.at(-1) ? `, ${whole(`99 % within ${within(sums, bounds_s, 0.99)}`)}` : ""}`;
}

// Returns the smallest histogram bound that covers the given share of requests.
function within(cumulated, bounds_s, share) {
  const all = cumulated.at(-1);
  if (!all) return "–";
  const index = cumulated.findIndex((value) => value >= share * all);
  return index < bounds_s.length ? duration(bounds_s[index]) : `over ${duration(bounds_s.at(-1))}`;
}

function listCalls({ elapsed_s, calls }, bounds_s) {
  const rows = calls
    .filter((one) => one.count)
    .map((one) => [
      one.name.replace(/^.*\./, ""), // strip the package
      rate(one.count / elapsed_s),
      within(one.cumulated, bounds_s, 0.5),
      within(one.cumulated, bounds_s, 0.99),
      count(one.failed_count),
      count(one.count),
    ]);
  if (!rows.length) return note("No requests in this period.");
  const columns = [
    ["Method or path", "code"],
    ["Per second", "number"],
    ["50 % within", "number"],
    ["99 % within", "number"],
    ["Failed", "number"],
    ["Total", "number"],
  ];
  return table("Requests", columns, rows);
}

function listTables(found) {
  if (!found.tables.length) return note("There are no tables yet.");
  const rows = found.tables.map((one) => [
    [
      h("a", { href: address(fromBase64(one.name)) }, name(fromBase64(one.name))),
      tableMarks(one.following),
      quotaMark(one.quotas),
    ],
    one.has_sizes ? count(one.key_count) : "",
    one.has_sizes ? size(one.logical_bytes) : "",
    one.has_sizes ? size(one.stored_bytes) : "",
  ]);
  return table(
    "Largest tables",
    [
      ["Table", "code"],
      ["Keys", "number"],
      ["Size", "number"],
      ["Stored", "number"],
    ],
    rows,
  );
}

function listResources(node) {
  const { certificate_end_s: end_s } = health.now ?? {};
  const { minute, start } = node.uncached_reads;
  const lines = {
    Data: size(node.stored_bytes.data),
    "Raft log": size(node.stored_bytes.log),
    "Free disk space": `${size(node.disk_free_bytes)} of ${size(node.disk_bytes)}`,
    "Memory for requests": `${size(node.memory_bytes)} of ${size(node.memory_bytes_max)}`,
    "Reads that waited for the disk": `${count(minute)} in the last minute, ${count(start)} since startup`,
    "Certificate valid until": end_s ? new Date(end_s * 1000).toISOString().slice(0, 10) : "no TLS",
  };
  return h(
    "dl",
    null,
    Object.entries(lines)
      .map(([title, value]) => [h("dt", null, title), h("dd", null, value)])
      .flat(),
  );
}
