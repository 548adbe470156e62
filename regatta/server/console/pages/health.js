// How the node is that the pages come from, and how others of its cluster are: every page says so.

import { call, contact } from "./api.js";
import { h, note, renew, repeat } from "./dom.js";
import { duration, time } from "./format.js";

const every_ms = 2000;
const answer_ms_max = 5000; // then what is shown is not how the node is
const old_ms = 10_000; // of what was heard before the window was covered, or the machine asleep
const certificate_days_min = 30;

// What the node has said last, as `now`, and why it says no more, as `refusal`. Who listens for "change"
// hears of each answer, and of silence.
export const health = Object.assign(new EventTarget(), { now: null, refusal: "" });

let version = null; // of the node that the page came from

export function watch() {
  const draw = () => {
    drawHeader();
    health.dispatchEvent(new Event("change"));
  };
  contact.addEventListener("change", draw);
  document.addEventListener("visibilitychange", draw);
  const look = async () => {
    try {
      health.now = await call("health", {}, answer_ms_max);
      health.refusal = "";
    } catch (error) {
      if (error.status >= 500) health.refusal = error.message; // it is on its way up or down
      throw error;
    } finally {
      draw();
    }
  };
  // Pages say by themselves why they are empty.
  repeat(look, every_ms, new AbortController().signal, h("div"));
}

function drawHeader() {
  const { now, refusal } = health;
  const isLost = Boolean(contact.problem);
  document.getElementById("page").classList.toggle("old", isLost);
  const seen = time(contact.heard);
  const lost = `This node ${contact.problem}: what you see is from ${seen}.`;
  const isNew = now && now.version !== (version ??= now.version);
  renew(
    document.getElementById("contact"),
    isLost && note(lost, "problem"),
    isNew && note(`The node has another version than this page now, ${now.version}: reload it.`, "warning"),
  );
  renew(
    document.getElementById("node"),
    (now || refusal) && [h("span", null, now?.name ?? "This node"), " ", badge()],
  );
}

// Returns how the node is in a word or two.
export function badge() {
  const { now, refusal } = health;
  const isOld = Date.now() - contact.heard > old_ms;
  const [kind, title] = contact.problem
    ? ["bad", "No contact"]
    : isOld
      ? ["", "Asking…"]
      : refusal || now.problem
        ? ["bad", "Not ready"]
        : warnings().length
          ? ["warn", "Needs attention"]
          : ["good", "Ready"];
  return h("span", { class: `badge ${kind}` }, title);
}

// Returns what is wrong although the node is ready.
export function warnings() {
  const { warnings: own, members, node, certificate_end_s: end_s } = health.now;
  const others = members
    .filter((one) => one.id !== node && one.problem)
    .map((one) => `${one.name}: ${one.is_there ? one.problem : "can't be reached from here"}`);
  const left_days = (end_s - Date.now() / 1000) / 86_400;
  const certificate =
    left_days < 0
      ? "the certificate has expired"
      : `the certificate expires in ${duration(left_days * 86_400)}`;
  return [...others, ...own, end_s && left_days < certificate_days_min && certificate].filter(Boolean);
}

// Returns a node's name, as a link to its console if that is known.
export function nodeLink(id) {
  const found = health.now?.members.find((one) => one.id === id);
  const name = found?.name ?? `node-${id}`;
  return found?.console ? h("a", { href: found.console, rel: "noreferrer" }, name) : name;
}

// Returns how a node is as this one sees it.
export function nodeState(id) {
  const found = health.now?.members.find((one) => one.id === id);
  if (!found) return h("span", { class: "badge good" }, "reachable"); // this one, which is alone
  const [kind, title] = !found.is_there
    ? ["bad", "unreachable"]
    : found.problem
      ? ["warn", "in trouble"]
      : ["good", "reachable"];
  return h("span", { class: `badge ${kind}` }, title);
}
