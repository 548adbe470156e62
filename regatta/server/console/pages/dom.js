// Builds elements from text and other elements. Nothing here ever parses markup.

import { withConnection } from "./commands.js";
import { time } from "./format.js";

// Creates an element. Properties that start with "on" are listeners, and false properties are omitted.
export function h(tag, properties, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  fill(element, ...children);
  return element;
}

// Flattens nested lists of children, dropping null and false.
const present = (children) => children.flat(Infinity).filter((child) => child != null && child !== false);

// Replaces the children of *place*.
export function fill(place, ...children) {
  const at = document.activeElement;
  const hadFocus = at !== place && place.contains(at);
  place.replaceChildren(...present(children));
  if (hadFocus) focusLike(at, place);
}

// Focuses the element that replaced *gone*, or *other* if there is none.
export function focusLike(gone, place, other = place.closest("[tabindex]")) {
  const said = (one) => one.getAttribute("aria-label") ?? one.textContent;
  const like = [...place.querySelectorAll(gone.localName)].find((one) => said(one) === said(gone));
  (like ?? other).focus();
}

// Returns a table whose cells are text or elements. Columns are [title, class]; false columns are omitted.
export function table(caption, columns, rows) {
  const heads = columns.map(
    (column) => column && h("th", { scope: "col", class: column[1] || null }, column[0]),
  );
  const lines = rows.map((cells) =>
    h(
      "tr",
      null,
      cells.map((cell, index) => columns[index] && h("td", { class: columns[index][1] || null }, cell)),
    ),
  );
  return h(
    "div",
    { class: "scrolls", tabindex: "0", role: "region", "aria-label": caption },
    h("table", null, h("thead", null, h("tr", null, heads)), h("tbody", null, lines)),
  );
}

// Returns a line of facts that wraps only between them. False entries are omitted.
export function facts(...texts) {
  return h("p", { class: "facts" }, texts.filter(Boolean).map(whole).join(" · "));
}

// Returns the text with non-breaking spaces.
export const whole = (text) => text.replaceAll(" ", "\u00a0");

// Marks a row with a fading dot if it has changed. *changed* is the time of the change, or null.
export function markChange(row, changed) {
  if (!changed) return row;
  row.classList.add("changed");
  row.setAttribute("aria-description", `changed at ${time(changed)}`);
  row.style.setProperty("--since", `${changed - Date.now()}ms`);
  return row;
}

// Returns a message to show instead of a page or a part of one.
export function note(text, kind = "empty") {
  const content = typeof text === "string" ? withConnection(text) : text;
  return h("p", { class: kind, role: kind === "problem" ? "alert" : null }, content);
}

// Like fill(), but patches only what differs, which keeps focus and selection. Does not copy listeners.
export function renew(place, ...children) {
  const there = [...place.childNodes];
  const wanted = present(children);
  wanted.forEach((child, index) => {
    const node = child instanceof Node ? child : document.createTextNode(child);
    const old = there[index];
    if (!old) place.append(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old.nodeType === Node.TEXT_NODE) old.data = node.data;
    else {
      for (const { name } of [...old.attributes]) if (!node.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of node.attributes) old.setAttribute(name, value);
      renew(old, [...node.childNodes]);
    }
  });
  for (const old of there.slice(wanted.length)) old.remove();
}

// Returns a group of toggle buttons, with *chosen* pressed initially. *onchoose* is called on each press.
export function choose(label, titles, chosen, onchoose) {
  const buttons = titles.map((title) =>
    h("button", { type: "button", "aria-pressed": String(title === chosen), onclick: press }, title),
  );
  function press({ currentTarget }) {
    for (const button of buttons) button.setAttribute("aria-pressed", button === currentTarget);
    onchoose(currentTarget.textContent);
  }
  return h("div", { role: "group", "aria-label": label, class: "buttons" }, buttons);
}

// Calls *look* now, and then periodically while the page is visible, until *signal* aborts. *look* may return
// a shorter delay. Errors are shown in *notice*.
export function repeat(look, every_ms, signal, notice) {
  let timer = 0;
  async function next() {
    clearTimeout(timer);
    if (signal.aborted || document.hidden) return;
    let wait_ms = every_ms;
    try {
      wait_ms = (await look()) ?? every_ms;
      renew(notice);
    } catch (error) {
      // Every page already shows a banner when the node is not responding.
      renew(notice, error.status !== 0 && note(error.message, "problem"));
      if (error.status === 403) return;
    }
    if (!signal.aborted) timer = setTimeout(next, wait_ms);
  }
  document.addEventListener("visibilitychange", next, { signal });
  signal.addEventListener("abort", () => clearTimeout(timer));
  return next();
}
