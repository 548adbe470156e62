// What all pages show of a follower cluster: whom it follows, and which tables are not up to date.

import { h, whole } from "./dom.js";
import { fromText, lag } from "./format.js";
import { name } from "./marks.js";

const colours = {
  diverged: "bad",
  stopped: "bad",
  differs: "bad",
  held: "warn",
  stalled: "warn",
  waiting: "warn",
};

export const mark = (text, colour = "plain") => h("span", { class: `badge ${colour}` }, text);
export const stateMark = (state) => mark(state, colours[state]);
export const delayMark = (delay_ms) => delay_ms > 0 && mark(`delayed by ${lag(delay_ms)}`);
export const lagText = (lag_ms) => whole(`lag ${lag(lag_ms)}`);

export const isNamed = (cluster) => Boolean(cluster) && cluster !== "default";

// Returns a cluster's name, or *other* if it was not given one.
export const clusterName = (cluster, other) => name(fromText(isNamed(cluster) ? cluster : other));

// Returns what this cluster is called: without a name, the label that the cluster it follows shows for it.
export const ownClusterName = ({ cluster, cluster_label }) =>
  isNamed(cluster) ? cluster : cluster_label || "default";

// Returns the banner for a health report; nothing for a cluster that rightly accepts writes.
export function describeRole({ follower, is_replaced }) {
  if (!follower && !is_replaced) return null;
  const details = h("a", { href: "#replication" }, "Details");
  if (!follower) {
    const text = "Another cluster was promoted in place of this one. Writes made here do not reach it.";
    return h("p", { class: "bad" }, h("span", null, h("b", null, "Replaced."), " ", text), " ", details);
  }
  const { ancestors, leader, problem, reaches_origin, lag_ms, delay_ms } = follower;
  const parts = [
    is_replaced && h("b", null, "Replaced: this cluster must be rewound"),
    h(
      "span",
      null,
      "Follower of ",
      h("b", null, clusterName(ancestors.at(-1), leader || "an unknown cluster")),
    ),
    !reaches_origin &&
      h("b", null, problem ? "not connected" : "cut off from the cluster that accepts writes"),
    h("span", null, lagText(lag_ms)),
    delay_ms > 0 && h("span", null, whole(`delayed by ${lag(delay_ms)}`)),
    details,
  ].filter(Boolean);
  const colour = is_replaced ? "bad" : reaches_origin ? null : "warn";
  return h(
    "p",
    { class: colour },
    parts.map((part) => [part, " "]),
  );
}

// Returns the badges that follow a table's name in a list, the most important first.
export function tableMarks(following) {
  const { is_local, state, delay_ms } = following ?? {};
  const states = [is_local && "local", state, delay_ms > 0 && "delayed"];
  return states.filter(Boolean).map((one) => [" ", stateMark(one)]);
}

// Returns the line above a table's keys and values; nothing in a cluster that accepts writes.
export function tableStatus(following) {
  if (!following) return null;
  const { is_local, state, obstacle, lag_ms, delay_ms } = following;
  if (is_local) return [mark("local"), " ", h("small", null, "This table exists only in this cluster.")];
  const writes = obstacle ? `Read-only: ${obstacle}.` : "Writes are forwarded to the leader cluster.";
  return [
    state ? stateMark(state) : !obstacle && mark("followed", "good"),
    delayMark(delay_ms),
    h("small", null, lagText(lag_ms)),
    h("small", null, writes),
  ]
    .filter(Boolean)
    .map((part) => [part, " "]);
}
