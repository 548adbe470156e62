// Elements made of text and other elements: nothing here ever reads markup.

import { time } from "./format.js";

// Makes an element. Properties that begin with "on" are listeners, and false ones are left out.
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

// What there is in nested lists: null and false stand for nothing.
const present = (children) => children.flat(Infinity).filter((child) => child != null && child !== false);

// Has *place* hold such children in place of what it has.
export function fill(place, ...children) {
  const at = document.activeElement;
  const hadFocus = at !== place && place.contains(at);
  place.replaceChildren(...present(children));
  if (hadFocus) focusLike(at, place);
}

// Puts the focus on what has come in place of an element that was there, or else on another one.
export function focusLike(gone, place, other = place.closest("[tabindex]")) {
  const said = (one) => one.getAttribute("aria-label") ?? one.textContent;
  const like = [...place.querySelectorAll(gone.localName)].find((one) => said(one) === said(gone));
  (like ?? other).focus();
}

// A table of rows, whose cells are texts or elements. Columns are [title, class], and false ones are
// left out.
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

// Some facts in a line, which breaks only between them. False ones are left out.
export function facts(...texts) {
  return h("p", { class: "facts" }, texts.filter(Boolean).map(whole).join(" · "));
}

// Returns a text that doesn't break.
export const whole = (text) => text.replaceAll(" ", "\u00a0");

// Marks a row as changed at some time, null for none, with a dot that fades away.
export function markChange(row, changed) {
  if (!changed) return row;
  row.classList.add("changed");
  row.setAttribute("aria-description", `changed at ${time(changed)}`);
  row.style.setProperty("--since", `${changed - Date.now()}ms`);
  return row;
}

// What is said in place of a page, or of a part of it.
export function note(text, kind = "empty") {
  return h("p", { class: kind, role: kind === "problem" ? "alert" : null }, text);
}

// Does the same, and changes only what differs: focus and selection stay. Not for what has listeners.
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

// Returns buttons of which one is pressed, at first that of the title *chosen*; *onchoose* hears of another.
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

// Calls *look* now and every so often while the page is seen, until the signal ends that; it may return
// a shorter time. *notice* is where it says what goes wrong.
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
      // That the node doesn't answer is said on every page.
      renew(notice, error.status !== 0 && note(error.message, "problem"));
      if (error.status === 403) return;
    }
    if (!signal.aborted) timer = setTimeout(next, wait_ms);
  }
  document.addEventListener("visibilitychange", next, { signal });
  signal.addEventListener("abort", () => clearTimeout(timer));
  return next();
}
