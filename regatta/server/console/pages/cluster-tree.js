// Draws the tree of clusters: those that this one follows, this one, and all that follow it.

import { h } from "./dom.js";
import { clusterName, delayMark, isNamed, lagText, mark } from "./following.js";
import { isKnown, lag, plural } from "./format.js";
import { health } from "./health.js";
import { marked } from "./marks.js";

const indents_max = 6; // more would leave no space on a phone

// Returns nested lists for a *status* from the route "replication".
export function drawClusters(status) {
  const above = ancestorsOf(status);
  const own = { card: ownCard(status), below: [] };
  const path = [own]; // from this cluster to the one that was added last
  for (const nodes of Map.groupBy(status.followers, (one) => one.cluster).values()) {
    const cluster = { card: followerCard(nodes), below: [] };
    path.splice(Math.max(1, nodes[0].depth));
    path.at(-1).below.push(cluster);
    path.push(cluster);
  }
  const root = above.reduceRight((below, card) => ({ card, below: [below] }), own);
  return h("ul", { class: "clusters", "aria-label": "Clusters" }, branch(root, 0));
}

function branch({ card, below }, level) {
  const children = below.map((one) => branch(one, level + 1));
  return h(
    "li",
    null,
    card,
    below.length > 0 && h("ul", { class: level >= indents_max && "deep" }, children),
  );
}

function card({ title, role, lag_ms, marks, isOwn = false }, ...details) {
  return h(
    "div",
    { class: "card", "aria-current": isOwn && "true" },
    h(
      "div",
      { class: "summary" },
      h("span", { class: "title" }, h("b", null, title), " ", h("small", null, role)),
      standing(lag_ms, marks),
    ),
    details,
  );
}

// Returns the state and, unless it is undefined, the lag of a cluster or a node.
function standing(lag_ms, marks = []) {
  const parts = [...marks, lag_ms !== undefined && h("span", { class: "lag" }, lagText(lag_ms))];
  return h(
    "span",
    { class: "standing" },
    parts.filter(Boolean).map((part) => [" ", part]),
  );
}

// Returns the cards of the clusters above this one. Only their names are known.
function ancestorsOf({ leader, ancestors }) {
  if (!leader) return [];
  // A leader has no name until it has responded, or if it runs an earlier version.
  const names = ancestors.length ? ancestors : [""];
  return names.map((one, index) => {
    const isNearest = index === names.length - 1;
    const role = !ancestors.length ? "leader" : index ? "relay" : "accepts writes";
    return card(
      { title: clusterName(one, isNearest ? leader : "unnamed cluster"), role },
      isNearest && isNamed(one) && h("small", null, leader),
    );
  });
}

function ownCard(status) {
  const { name, leader, problem, is_replaced, lag_ms, followers, may_see_followers } = status;
  const position = !may_see_followers ? "follower" : followers.length ? "relay" : "edge";
  const role = `${leader ? position : "accepts writes"} · this cluster`;
  const troubles = [
    is_replaced && mark("replaced", "bad"),
    leader && problem && mark("not connected", "bad"),
  ];
  const own = { title: clusterName(name, health.now?.cluster_label || "default"), role, isOwn: true };
  if (!leader) return card({ ...own, marks: troubles });
  const marks = troubles.some(Boolean) ? troubles : marksOf(status);
  return card({ ...own, lag_ms, marks });
}

// Returns the card of a cluster, which is as healthy as the worst of its *nodes*.
function followerCard(nodes) {
  const [{ name, cluster, role, is_partial }] = nodes;
  const reporting = nodes.filter((one) => !one.silent_ms);
  const most = (of) => Math.max(...nodes.map(of));
  const silent_count = nodes.length - reporting.length;
  const lag_ms = most((one) => one.lag_ms);
  const marks = marksOf({
    lag_ms,
    silent_ms: reporting.length ? 0 : Math.min(...nodes.map((one) => one.silent_ms)),
    silent_count,
    delay_ms: most((one) => one.delay_ms),
    held_count: most((one) => one.held_count),
    stalled_count: most((one) => one.stalled_count),
    stopped_count: most((one) => one.held_count) + most((one) => one.stopped_count - one.held_count),
  });
  const lines = nodes.map((one) =>
    h(
      "li",
      { class: "summary" },
      h(
        "small",
        { class: "title" },
        one.node > 0 && `node ${one.node} · `,
        h("bdi", null, marked(one.client)),
      ),
      nodes.length > 1 && standing(one.lag_ms, marksOf({ ...one, delay_ms: 0 })),
    ),
  );
  return card(
    {
      title: clusterName(name, cluster),
      role: is_partial ? `${role} · selected tables` : role,
      lag_ms,
      marks,
    },
    h("ul", { class: "members", "aria-label": "Nodes" }, lines),
  );
}

// Returns the badges of a cluster or a node. Its counts are outdated once it has stopped reporting.
function marksOf({ lag_ms, silent_ms, delay_ms, ...counts }) {
  if (silent_ms) return [mark(`no report for ${lag(silent_ms)}`, "bad")];
  const troubles = [
    [counts.silent_count, "node", "silent", "bad"],
    [counts.stopped_count - counts.held_count, "table", "stopped", "bad"],
    [counts.held_count, "table", "held", "warn"],
    [counts.stalled_count, "table", "stalled", "warn"],
    [counts.waiting_count, "table", "waiting", "warn"],
  ]
    .filter(([count]) => count > 0)
    .map(([count, noun, state, colour]) => mark(`${plural(count, noun)} ${state}`, colour));
  const usual = isKnown(lag_ms) ? mark("following", "good") : mark("not caught up", "warn");
  return [...(troubles.length ? troubles : [usual]), delayMark(delay_ms)];
}
