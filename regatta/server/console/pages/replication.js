// The Replication page: the tree of clusters, and the lag and state of each followed table.

import { call } from "./api.js";
import { drawClusters } from "./cluster-tree.js";
import { withConnection } from "./commands.js";
import { h, note, renew, repeat, table } from "./dom.js";
import { delayMark, mark, stateMark } from "./following.js";
import { address, count, fromText, lag } from "./format.js";
import { nodeLink } from "./health.js";
import { name } from "./marks.js";

const every_ms = 2000;

export async function show(place, _path, signal) {
  const notice = h("div");
  const [clusters, tables] = [h("section"), h("section")];
  place.append(notice, clusters, tables);
  const look = async () => {
    const found = await call("replication");
    renew(clusters, h("h1", null, "Replication"), describe(found), drawClusters(found), gaps(found));
    renew(tables, found.leader !== "" && [h("h2", null, "Tables"), listTables(found)]);
  };
  await repeat(look, every_ms, signal, notice);
}

function describe({ leader, problem, is_promoted, is_replaced, followers }) {
  if (leader) {
    const rewind = "Replaced: run `regatta replication rewind` in this cluster.";
    return [
      is_replaced && note(rewind, "warning"),
      problem !== "" && note(`Not connected: ${problem}`, "warning"),
    ];
  }
  if (problem) return note(`Replaced: ${problem}`, "warning");
  if (is_promoted) return note("This cluster was promoted and now accepts writes.", "facts");
  if (followers.length) return null;
  const flag = h("code", null, "--replication.leader-address");
  return note(["This node has no leader cluster. Use ", flag, " to set one."], "facts");
}

// Returns why the tree may lack followers.
function gaps({ may_see_followers, unreachable_nodes }) {
  if (!may_see_followers) return note("Viewing the followers requires admin permission on all tables.");
  return unreachable_nodes.map((id) =>
    note(["No response from ", nodeLink(id), ", so its followers may be missing."], "warning"),
  );
}

function listTables(found) {
  if (!found.count) return note("No table is followed yet.");
  const columns = [
    ["Table", "name"],
    ["Revision", "number revision"],
    ["Leader revision", "number leader-revision"],
    ["Lag", "number lag"],
    ["State", "reason"],
  ];
  const rows = found.tables.map((one) => [
    h("a", { href: address(fromText(one.name)) }, name(fromText(one.name))),
    count(one.revision),
    one.leader_revision ? count(one.leader_revision) : "unknown",
    lag(one.lag_ms),
    stateOf(one),
  ]);
  return [
    table("Tables of the leader cluster", columns, rows),
    rows.length < found.count &&
      note(`Showing ${count(rows.length)} of ${count(found.count)}: those that are waiting or lag the most.`),
  ];
}

function stateOf({ state, waits_for, delay_ms }) {
  return [
    state ? stateMark(state) : mark("followed", "good"),
    delay_ms > 0 && [" ", delayMark(delay_ms)],
    waits_for !== "" && [" ", h("small", null, withConnection(waits_for))],
  ];
}
