// The Replication page: the leader cluster, the lag of each table, and the nodes that follow this one.

import { call } from "./api.js";
import { facts, h, note, renew, repeat, table } from "./dom.js";
import { address, count, duration, fromText, plural } from "./format.js";
import { name } from "./marks.js";

const every_ms = 2000;

export async function show(place, _path, signal) {
  const notice = h("div");
  const content = h("div");
  place.append(notice, h("h1", null, "Replication"), content);
  const look = async () => {
    const found = await call("replication");
    renew(content, leader(found), found.followers.length > 0 && followers(found.followers));
  };
  await repeat(look, every_ms, signal, notice);
}

function leader(found) {
  if (!found.leader && found.problem) return note(`Replaced: ${found.problem}`, "warning");
  if (found.is_promoted) {
    return h("p", { class: "empty" }, "This cluster was promoted and now accepts writes.");
  }
  if (!found.leader) {
    const flag = h("code", null, "--replication.leader-address");
    return h("p", { class: "empty" }, "This node has no leader cluster. Use ", flag, " to set one.");
  }
  const columns = [
    ["Table", ""],
    ["Revision", "number"],
    ["Leader revision", "number"],
    ["Lag", "number"],
    ["State", ""],
  ];
  const rows = found.tables.map((one) => [
    h("a", { href: address(fromText(one.name)) }, name(fromText(one.name))),
    count(one.revision),
    one.leader_revision ? count(one.leader_revision) : "unknown",
    duration(one.lag_ms / 1000),
    one.waits_for || h("span", { class: "badge good" }, "replicating"),
  ]);
  return h(
    "section",
    null,
    h("h2", null, "Leader cluster"),
    facts(found.leader, `as of ${duration(found.lag_ms / 1000)} ago`, plural(found.count, "table")),
    found.problem && note(`Not connected: ${found.problem}`, "warning"),
    rows.length > 0 && table("Tables of the leader cluster", columns, rows),
    rows.length < found.count && note("Only the tables that are waiting or lag the most are shown."),
  );
}

function state(follower) {
  if (follower.silent_ms) return `no report for ${duration(follower.silent_ms / 1000)}`;
  if (follower.stopped_count) return `${plural(follower.stopped_count, "table")} stopped`;
  return h("span", { class: "badge good" }, "following");
}

function followers(found) {
  const columns = [
    ["Node", ""],
    ["Cluster", ""],
    ["Replicated tables", "number"],
    ["Lag", "number"],
    ["State", ""],
  ];
  const rows = found.map((one) => [
    "\u2003".repeat(one.depth - 1) + one.client,
    one.cluster,
    count(one.table_count),
    duration(one.lag_ms / 1000),
    state(one),
  ]);
  return h("section", null, h("h2", null, "Followers"), table("Followers", columns, rows));
}
