// Keeps Browse within the keys that the user may read, if those are only some prefixes of a table.

import { fill, h } from "./dom.js";
import { fromBase64, nameText, same, startsWith } from "./format.js";
import { name } from "./marks.js";

export class Scope {
  // *onchoose* is called when the user has selected another prefix.
  constructor(onchoose) {
    this.element = h("div", { class: "scope" });
    this.select = h("select", { class: "code" });
    this.select.onchange = () => {
      this.chosen = this.prefixes[this.select.selectedIndex];
      onchoose();
    };
    this.chosen = null;
  }

  // Returns the prefix to list for the *entered* one, given the readable prefixes in base64. Of several that
  // match, it prefers that of *key*, and then the previous one. If none matches, the node gives the error.
  narrow(readable = [], entered, key = null) {
    if (this.shown !== `${readable}`) this.draw(readable);
    const matching = this.prefixes.filter((one) => startsWith(one, entered) || startsWith(entered, one));
    if (!matching.length) return entered;
    this.chosen =
      matching.find((prefix) => key && startsWith(key, prefix)) ??
      matching.find((prefix) => same(prefix, this.chosen)) ??
      matching[0];
    this.select.selectedIndex = this.prefixes.indexOf(this.chosen);
    return entered.length > this.chosen.length ? entered : this.chosen;
  }

  draw(readable) {
    this.shown = `${readable}`;
    this.prefixes = readable.map(fromBase64).filter((prefix) => prefix.length);
    const [first, second] = this.prefixes;
    const title = h("small", null, "You may read the keys with the prefix");
    fill(
      this.select,
      this.prefixes.map((prefix) => h("option", null, nameText(prefix))),
    );
    if (second) fill(this.element, h("label", null, title, " ", this.select));
    else fill(this.element, first && [title, " ", h("code", null, name(first))]);
  }
}
