// Shows the page that the URL names. Each page is a separate module.

import { contact, showForget } from "./api.js";
import * as browse from "./browse.js";
import * as cluster from "./cluster.js";
import * as configuration from "./configuration.js";
import { fill, h, note } from "./dom.js";
import { isNamed } from "./following.js";
import { health, watch } from "./health.js";
import * as kafka from "./kafka.js";
import * as overview from "./overview.js";
import * as replication from "./replication.js";

const pages = { overview, browse, cluster, replication, kafka, configuration };
const main = document.getElementById("page");
let shown = null; // the current page: its name, its abort controller, and its handler for URL changes

async function show() {
  const [wanted, ...path] = location.hash.slice(1).split("/");
  const name = Object.hasOwn(pages, wanted) ? wanted : "overview";
  if (shown?.name === name && shown.go) {
    shown.go(path);
    return;
  }
  shown?.end.abort();
  const end = new AbortController();
  shown = { name, end, go: null };
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === `#${name}`) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  nameWindow();
  const place = document.createElement("div");
  place.className = name;
  fill(main, place); // moves the focus from the old page to the new one
  try {
    const go = await pages[name].show(place, path, end.signal);
    if (!end.signal.aborted) shown.go = go;
  } catch (error) {
    if (end.signal.aborted) return;
    place.className = ""; // lay out the error as plain text
    const again = h("button", { type: "button", onclick: show }, "Try again");
    place.replaceChildren(note(error.message, "problem"), again);
    contact.addEventListener("change", () => contact.problem || show(), end);
  }
}

// Puts the names of the node and its cluster in the window title, since users often have several consoles open.
function nameWindow() {
  const page = `${shown.name[0].toUpperCase()}${shown.name.slice(1)}`;
  const { name, cluster } = health.now ?? {};
  document.title = [page, name, isNamed(cluster) && cluster, "Regatta"].filter(Boolean).join(" · ");
}

// The skip link must not change the URL.
document.querySelector(".skip").onclick = (event) => {
  event.preventDefault();
  main.focus();
};
window.addEventListener("hashchange", show);
health.addEventListener("change", nameWindow);
showForget();
show();
watch();
