// Shows the quotas of tables. A limit comes without its use if the user may not know the table's size.

import { h, whole } from "./dom.js";
import { address, count, fromBase64, plural, size } from "./format.js";
import { name } from "./marks.js";

const isMeasured = (quota) => quota.used !== undefined;
const isFull = ({ used, limit }) => used >= limit;
const colourOf = (quota) => (isFull(quota) ? "bad" : quota.is_high ? "warn" : "plain");
// Rounded down, so that only a full table has 100 %.
const percent = ({ used, limit }) => whole(`${count(Math.floor((100 * used) / limit))} %`);
const limitText = ({ unit, limit }) => (unit === "keys" ? plural(limit, "key") : size(limit));
const useText = (quota) => `${(quota.unit === "keys" ? count : size)(quota.used)} of ${limitText(quota)}`;

// Returns the badge that follows a table's name in a list, for the limit of which the most is used.
export function quotaMark(quotas) {
  const measured = quotas.filter(isMeasured);
  const [quota] = measured.toSorted((one, other) => other.used / other.limit - one.used / one.limit);
  if (!quota) return null;
  const title = `Quota: ${measured.map(useText).join(", ")}`;
  const text = isFull(quota) ? "full" : whole(`${percent(quota)} full`);
  return [" ", h("span", { class: `badge ${colourOf(quota)}`, title }, text)];
}

// Returns a line for each limit of a table.
export function quotaMeters(quotas = []) {
  const meter = (quota) =>
    h("meter", {
      class: colourOf(quota),
      max: quota.limit,
      value: quota.used,
      "aria-label": `Quota of ${quota.unit}`,
    });
  return [
    quotas.map((quota) => [
      h("small", null, `Quota: ${isMeasured(quota) ? useText(quota) : limitText(quota)}`),
      isMeasured(quota) ? meter(quota) : h("span"),
    ]),
    quotas.some(isFull) && h("p", { class: "problem" }, "Writes that would exceed the quota are rejected."),
  ];
}

// Returns the warnings of a health report about tables that are full or nearly full.
export function quotaWarnings({ quota_warnings: { tables, count: tableCount } }) {
  const warnings = tables.map(({ name: encoded, quota }) => {
    const table = fromBase64(encoded);
    const state = isFull(quota) ? "has reached its quota" : `uses ${percent(quota)} of its quota`;
    return [
      "Table ",
      h("a", { href: address(table) }, name(table)),
      ` ${state} (${useText(quota)}): writes that would exceed it are rejected`,
    ];
  });
  const rest = tableCount - tables.length;
  return [...warnings, rest > 0 && `${plural(rest, "more table")} at or near the quota: see Browse`];
}
