// The Configuration page: every flag with its value and the source of that value.

import { call } from "./api.js";
import { h, note, renew } from "./dom.js";
import { plural } from "./format.js";

export async function show(place) {
  const { groups } = await call("settings");
  const list = h("div");
  const search = h("input", {
    type: "search",
    placeholder: "Search",
    "aria-label": "Search flags",
    oninput: draw,
  });
  const given = h("input", { type: "checkbox", onchange: draw });
  const all = groups.flatMap((group) => group.flags);
  const set = all.filter((flag) => flag.place).length;

  function draw() {
    const words = search.value.toLowerCase();
    const isShown = (flag) =>
      (!given.checked || flag.place) &&
      `${flag.name} ${flag.help} ${flag.value}`.toLowerCase().includes(words);
    const found = groups
      .map(({ title, flags }) => [title, flags.filter(isShown)])
      .filter(([, flags]) => flags.length);
    renew(
      list,
      found.length ? found.map(([title, flags]) => describe(title, flags)) : note("No flags match."),
    );
  }

  place.append(
    h(
      "div",
      { class: "bar" },
      h("h1", null, "Configuration"),
      search,
      h(
        "label",
        { class: "check" },
        given,
        `Only the ${plural(set, "flag")} that ${set === 1 ? "was" : "were"} set`,
      ),
    ),
    list,
  );
  draw();
}

function describePlace(place) {
  if (!place) return "default";
  return place.startsWith("--") ? "command line" : place;
}

function describe(title, flags) {
  const lines = flags.map(({ name, value, place, help }) =>
    h(
      "div",
      { class: place ? "flag given" : "flag" },
      h("dt", null, h("code", null, `--${name}`), h("p", null, help)),
      h("dd", null, h("code", null, value || "–"), h("small", null, describePlace(place))),
    ),
  );
  return h("section", null, h("h2", null, title), h("dl", null, lines));
}
