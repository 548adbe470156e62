// A chart of one value over the last hour, with axes.

import { h } from "./dom.js";
import { rate } from "./format.js";

const space = "http://www.w3.org/2000/svg";
const width = 360;
const height = 72;
const hour_s = 3600;
const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "short" });

// Draws *points*, each [age in seconds, value], oldest first.
export function chart(title, points) {
  const most = ceiling(Math.max(0, ...points.map(([, value]) => value)));
  const places = points.map(([age_s, value]) => {
    const x = Math.max(0, 1 - age_s / hour_s) * width;
    return `${x.toFixed(1)},${((1 - value / most) * height).toFixed(1)}`;
  });
  const picture = shape("svg", {
    viewBox: `0 0 ${width} ${height}`,
    preserveAspectRatio: "none",
    "aria-hidden": "true",
  });
  for (const part of [0, 0.5, 1]) {
    const [x, y] = [part * width, part * height];
    picture.append(shape("path", { d: `M0 ${y}H${width}M${x} 0V${height}` }));
  }
  if (places.length > 1) {
    const begin = places[0].split(",")[0];
    const end = places.at(-1).split(",")[0];
    picture.append(
      shape("polygon", { points: `${begin},${height} ${places.join(" ")} ${end},${height}` }),
      shape("polyline", { points: places.join(" ") }),
    );
  }
  const values = points.map(([, value]) => value);
  const said = values.length
    ? `${title} in the last hour: ${rate(Math.min(...values))} to ${rate(Math.max(...values))}`
    : `${title} in the last hour: no data yet`;
  return h(
    "div",
    { class: "chart", role: "img", "aria-label": said },
    h("div", { class: "scale" }, h("span", null, rate(most)), h("span", null, "0")),
    picture,
    h(
      "div",
      { class: "times" },
      [60, 30, 0].map((minutes) => h("span", null, clock.format(Date.now() - minutes * 60_000))),
    ),
  );
}

// Rounds a value up to a round number of at least 1.
function ceiling(value) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(value, 1)));
  return [1, 2, 3, 4, 5, 6, 8].map((times) => times * unit).find((one) => one >= value) ?? 10 * unit;
}

function shape(tag, attributes) {
  const element = document.createElementNS(space, tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return element;
}
