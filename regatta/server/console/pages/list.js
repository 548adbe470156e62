// A virtualized list: only the visible rows are in the DOM. One key press moves the selection by one row.

import { h } from "./dom.js";

const row_px = 30; // as in the style sheet
const beyond = 8; // extra rows rendered above and below the visible ones
let lists = 0;

export class List {
  // *render* returns the row for an index, and *onmove* is called when the selection moves. *role* is the
  // ARIA role of the list, and *item* that of a row.
  constructor({ label, role, item, render, onmove, onopen, onseen = () => {}, onkey = () => false }) {
    Object.assign(this, { item, render, onmove, onopen, onseen, onkey });
    this.id = `list-${++lists}`;
    this.count = 0;
    this.seen = new Map(); // rows by index
    this.active = -1;
    this.rows = h("div", { role: "presentation", class: "rows" });
    this.element = h("div", { class: "list", tabindex: "0", role, "aria-label": label }, this.rows);
    this.element.addEventListener("scroll", () => this.draw(), { passive: true });
    this.element.addEventListener("keydown", (event) => this.press(event));
    this.element.addEventListener("click", (event) => this.click(event));
    new ResizeObserver(() => this.draw()).observe(this.element);
  }

  // Call this whenever the rows or their number have changed.
  update(count) {
    this.count = count;
    this.active = Math.min(this.active, count - 1);
    this.renew();
  }

  // Returns the index of the first visible row, and the index after the last one.
  range() {
    const { scrollTop, clientHeight } = this.element;
    const height_px = clientHeight || row_px; // 0 while a phone shows another pane
    return [Math.floor(scrollTop / row_px), Math.ceil((scrollTop + height_px) / row_px)];
  }

  // Returns the hovered or selected row if it is visible; otherwise -1.
  held() {
    const [first, last] = this.range();
    const pointed = this.rows.querySelector(".row:hover")?.dataset.index ?? this.active;
    return pointed >= first && pointed < last ? Number(pointed) : -1;
  }

  // Keeps the visible rows in place after *rows* rows were inserted above them.
  shift(rows, isHeld) {
    if (rows && (isHeld || this.element.scrollTop)) this.element.scrollTop += rows * row_px;
  }

  renew() {
    this.drawn = null;
    this.seen = new Map();
    this.draw();
  }

  draw() {
    const [begin, end] = this.range();
    const first = Math.max(0, begin - beyond);
    const last = Math.min(this.count, end + beyond);
    if (this.drawn === `${first} ${last}`) return;
    this.drawn = `${first} ${last}`;
    this.rows.style.height = `${this.count * row_px}px`;
    const seen = new Map();
    for (let index = first; index < last; index++) seen.set(index, this.seen.get(index) ?? this.row(index));
    this.seen = seen;
    this.rows.replaceChildren(...seen.values());
    this.mark();
    this.onseen(last);
  }

  row(index) {
    const row = this.render(index);
    row.id = `${this.id}-${index}`;
    row.setAttribute("role", this.item);
    row.setAttribute("aria-posinset", index + 1);
    row.setAttribute("aria-setsize", this.count);
    row.setAttribute("aria-selected", index === this.active);
    row.style.top = `${index * row_px}px`;
    row.dataset.index = index;
    return row;
  }

  mark() {
    const active = document.getElementById(`${this.id}-${this.active}`);
    if (active) this.element.setAttribute("aria-activedescendant", active.id);
    else this.element.removeAttribute("aria-activedescendant");
  }

  // Selects a row and scrolls to it.
  move(index) {
    if (!this.count) return;
    this.active = Math.max(0, Math.min(index, this.count - 1));
    this.reveal(this.active);
    this.renew();
    this.onmove?.(this.active);
  }

  // Scrolls just far enough to show a row; a negative index does nothing.
  reveal(index) {
    if (index < 0) return;
    const top = index * row_px;
    const { scrollTop, clientHeight } = this.element;
    if (top < scrollTop) this.element.scrollTop = top;
    else if (top + row_px > scrollTop + clientHeight) this.element.scrollTop = top + row_px - clientHeight;
  }

  press(event) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.max(1, Math.floor(this.element.clientHeight / row_px) - 1);
    const steps = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      Home: -Infinity,
      End: Infinity,
    };
    if (event.key in steps) this.move(this.active + steps[event.key]);
    else if ((event.key === "Enter" || event.key === " ") && this.active >= 0) this.onopen(this.active);
    else if (this.active < 0 || !this.onkey(event.key, this.active)) return;
    event.preventDefault();
  }

  click(event) {
    const row = event.target.closest("[data-index]");
    if (!row) return;
    this.move(Number(row.dataset.index));
    this.onopen(this.active);
  }
}
