// The health of the node that serves the console, and of the other members. Every page shows it.

import { call, contact } from "./api.js";
import { connection } from "./commands.js";
import { h, note, renew, repeat } from "./dom.js";
import { describeRole, ownClusterName } from "./following.js";
import { duration, fromText, time } from "./format.js";
import { name } from "./marks.js";
import { quotaWarnings } from "./quotas.js";

const every_ms = 2000;
const response_ms_max = 5000; // after this, the displayed state counts as stale
const old_ms = 10_000; // older state dates from before the window was hidden or the machine slept
const certificate_days_min = 30;

// `now` is the node's latest health report, and `refusal` its reason for not sending one. Dispatches "change"
// on each response, and when the node stops responding.
export const health = Object.assign(new EventTarget(), { now: null, refusal: "" });

let version = null; // the node's version when the page was loaded

export function watch() {
  const draw = () => {
    drawHeader();
    health.dispatchEvent(new Event("change"));
  };
  contact.addEventListener("change", draw);
  document.addEventListener("visibilitychange", draw);
  const look = async () => {
    try {
      health.now = await call("health", {}, response_ms_max);
      connection.client = health.now.client;
      health.refusal = "";
    } catch (error) {
      if (error.status >= 500) health.refusal = error.message; // the node is starting or stopping
      throw error;
    } finally {
      draw();
    }
  };
  // Each page shows its own errors.
  repeat(look, every_ms, new AbortController().signal, h("div"));
}

function drawHeader() {
  const { now, refusal } = health;
  const isLost = Boolean(contact.problem);
  const role = document.getElementById("role");
  renew(role, now && describeRole(now));
  role.hidden = !role.hasChildNodes();
  for (const place of [role, document.getElementById("page")]) place.classList.toggle("old", isLost);
  const seen = time(contact.heard);
  const lost = `This node ${contact.problem}. The data shown is from ${seen}.`;
  const isNew = now && now.version !== (version ??= now.version);
  renew(
    document.getElementById("contact"),
    isLost && note(lost, "problem"),
    isNew && note(`The node now runs version ${now.version}: reload this page.`, "warning"),
  );
  renew(
    document.getElementById("node"),
    (now || refusal) && [h("span", null, now?.name ?? "This node"), " ", badge()],
  );
  drawName("cluster-name", "Cluster", now && ownClusterName(now));
  drawName("subject", "Logged in as", now?.subject);
}

// Shows a name in the header, where a long one is cut off.
function drawName(id, label, text) {
  const place = document.getElementById(id);
  place.hidden = !text;
  if (!text) return;
  place.title = `${label} ${text}`;
  renew(place, h("small", null, label), " ", name(fromText(text)));
}

// Returns a badge with the node's state.
export function badge() {
  const { now, refusal } = health;
  const isOld = Date.now() - contact.heard > old_ms;
  const [kind, title] = contact.problem
    ? ["bad", "No contact"]
    : isOld
      ? ["", "Checking…"]
      : refusal || now.problem
        ? ["bad", "Not ready"]
        : warnings().length
          ? ["warn", "Needs attention"]
          : ["good", "Ready"];
  return h("span", { class: `badge ${kind}` }, title);
}

// Returns the warnings that do not affect readiness, each a text or a list of children.
export function warnings() {
  const { warnings: own, members, node, certificate_end_s: end_s } = health.now;
  const others = members
    .filter((one) => one.id !== node && one.problem)
    .map((one) => `${one.name}: ${one.is_there ? one.problem : "unreachable from this node"}`);
  const left_days = (end_s - Date.now() / 1000) / 86_400;
  const certificate =
    left_days < 0
      ? "the certificate has expired"
      : `the certificate expires in ${duration(left_days * 86_400)}`;
  const isExpiring = end_s && left_days < certificate_days_min;
  return [...others, ...own, ...quotaWarnings(health.now), isExpiring && certificate].filter(Boolean);
}

// Returns a node's name, as a link to its console if that is known.
export function nodeLink(id) {
  const found = health.now?.members.find((one) => one.id === id);
  const title = found?.name ?? `node-${id}`;
  return found?.console ? h("a", { href: found.console, rel: "noreferrer" }, title) : title;
}

// Returns a badge with a member's state, as seen by this node.
export function nodeState(id) {
  const found = health.now?.members.find((one) => one.id === id);
  if (!found) return h("span", { class: "badge good" }, "reachable"); // a standalone node
  const [kind, title] = !found.is_there
    ? ["bad", "unreachable"]
    : found.problem
      ? ["warn", "degraded"]
      : ["good", "reachable"];
  return h("span", { class: `badge ${kind}` }, title);
}
