// The Cluster page: the members, and the Raft state of each table as seen by this node.

import { call, identify } from "./api.js";
import { h, note, renew, repeat, table } from "./dom.js";
import { tableMarks } from "./following.js";
import { address, count, few, fromBase64, size } from "./format.js";
import { nodeLink, nodeState } from "./health.js";
import { name } from "./marks.js";

const every_ms = 3000;
const tables_max = 200;
const typing_ms = 250;

export async function show(place, _path, signal) {
  const notice = h("div");
  const members = h("section");
  const tables = h("div");
  const filter = h("input", { type: "search", placeholder: "Filter", "aria-label": "Filter tables" });
  const heading = h("div", { class: "bar" }, h("h2", null, "Tables"), filter);
  const more = h(
    "p",
    { class: "facts", hidden: true },
    "Further details require admin permission, or the token set with ",
    h("code", null, "--maintenance.token"),
    ". ",
    h("button", { type: "button", onclick: () => identify() }, "Enter a token"),
  );
  place.append(notice, members, more, h("section", null, heading, tables));
  const look = async () => {
    const text = filter.value;
    const [nodes, found] = await Promise.all([
      call("members"),
      call("tables", { order: "trouble", limit: tables_max, text }),
    ]);
    if (text !== filter.value) return; // the user is still typing
    const isAlone = nodes.members.length < 2;
    more.hidden = nodes.members.some((one) => one.role);
    const names = new Map(nodes.members.map((one) => [Number(one.id), one.name]));
    const nameOf = (id) => names.get(Number(id)) || `node-${id}`;
    renew(members, h("h1", null, "Cluster"), listMembers(nodes, found.tables, isAlone));
    filter.hidden = !text && found.count <= few;
    renew(tables, describe(found, isAlone), listTables(found.tables, isAlone, nameOf, text));
  };
  let timer = 0;
  filter.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => look().catch(() => {}), typing_ms); // the next poll reports errors
  };
  await repeat(look, every_ms, signal, notice);
}

function listMembers({ own, members }, tables, isAlone) {
  const columns = [
    ["Node", ""],
    ["State", ""],
    ["Role", ""],
    ["Address", "code"],
    !isAlone && ["Version", ""],
    ["Leads", "number"],
    !isAlone && ["Entries behind", "number"],
    !isAlone && ["Pending tables", "number"],
  ];
  const rows = members.map((one) => {
    const id = Number(one.id);
    const behind = Math.max(-1, ...tables.map((of) => of.behind[id] ?? -1));
    return [
      [nodeLink(id), id === own && h("small", null, " this node")],
      nodeState(id),
      one.role ?? "–",
      one.address || one.peerURLs?.[0] || "–",
      !isAlone && (one.version || "–"),
      one.led_count === undefined ? "–" : count(one.led_count),
      !isAlone && (behind < 0 ? "–" : count(behind)),
      !isAlone && [
        one.unfinished_count === undefined ? "–" : count(one.unfinished_count),
        one.copying_bytes > 0 && `, ${size(one.copied_bytes)} of ${size(one.copying_bytes)}`,
        one.waits_for && h("small", null, ` waiting for ${one.waits_for}`),
      ],
    ];
  });
  return table("Nodes of the cluster", columns, rows);
}

const isFollowed = ({ following }) => following?.is_local === false;

function describe({ count: all, tables }, isAlone) {
  const facts = [
    all > tables.length && `Showing ${count(tables.length)} of ${count(all)}, tables with problems first.`,
    !isAlone && "The lag of other nodes is known only for the tables that this node leads.",
    tables.some(isFollowed) &&
      "Revisions are those of the leader cluster. The other columns describe this cluster's own Raft log.",
  ];
  const failures = tables
    .filter((one) => one.failure)
    .map((one) => note([name(fromBase64(one.name)), `: ${one.failure}`], "problem"));
  return [facts.some(Boolean) && h("p", { class: "facts" }, facts.filter(Boolean).join(" ")), failures];
}

function describeBehind(behind, nameOf) {
  const all = Object.entries(behind);
  const late = all
    .filter(([, entries]) => entries)
    .map(([id, entries]) => `${nameOf(id)}: ${count(entries)}`);
  return late.join(", ") || (all.length ? "none" : "–");
}

function listTables(tables, isAlone, nameOf, text) {
  if (!tables.length) return note(text ? "No tables match the filter." : "There are no tables yet.");
  const columns = [
    ["Table", "code"],
    tables.some(isFollowed) && ["Revision", "number"],
    ["Leader", ""],
    ["Term", "number"],
    ["Last entry", "number"],
    ["Not yet applied here", "number"],
    !isAlone && ["Follower lag", "number"],
  ];
  const rows = tables.map((one) => [
    [h("a", { href: address(fromBase64(one.name)) }, name(fromBase64(one.name))), tableMarks(one.following)],
    one.following?.revision ? count(one.following.revision) : "–",
    one.leader ? nameOf(one.leader) : h("span", { class: "badge bad" }, "none"),
    count(one.term),
    count(one.committed),
    count(one.committed - one.applied),
    !isAlone && describeBehind(one.behind, nameOf),
  ]);
  return table("Tables on this node", columns, rows);
}
