// Shows one version of a key: how it differs from another one, and a button that restores it.

import { call } from "./api.js";
import { drawDiff, drawWhole } from "./diff.js";
import { fill, h, note } from "./dom.js";
import { restore, whyReadOnly } from "./edit.js";
import { count, toBase64 } from "./format.js";

// Fills *detail* with a *version* from *versions*, which are ordered newest first.
export function showVersion(state, { table, key, versions, detail }, version) {
  const ask = (route, { at }) => call(route, { table: toBase64(table), key: toBase64(key), at });
  const read = (one) => (one?.exists ? ask("version", one) : null);
  const others = versions.filter((one) => one !== version);
  // The previous version can be read even if it is not in the list yet.
  const previous = version.before ? { at: version.revision - 1, exists: true } : null;
  const choices = [
    version.kind && ["the previous version", previous],
    ...others.filter(({ exists }) => exists).map((one) => [`revision ${count(one.revision)}`, one]),
    version.exists && ["nothing: show the value", version],
  ].filter(Boolean);
  const select = h(
    "select",
    { onchange: compare },
    choices.map(([title]) => h("option", null, title)),
  );
  if (!version.kind) select.selectedIndex = choices.length - 1;
  const action = h("div");
  const place = h("div", { class: "version" });
  fill(detail, h("div", { class: "bar" }, h("label", null, "Compare with ", select), action), place);

  async function compare() {
    const index = select.selectedIndex;
    const [, other] = choices[index];
    let drawn;
    try {
      const [before, after] = await Promise.all([other !== version && read(other), read(version)]);
      if (other === version) drawn = drawWhole(after);
      else drawn = before || after ? drawDiff(before, after) : note("The key did not exist.");
    } catch (error) {
      drawn = note(error.message, "problem");
    }
    if (index === select.selectedIndex) fill(place, drawn);
  }

  // Offers the button if a dry run succeeds. A click repeats that, so that the dialog is up to date.
  async function offer(isClicked) {
    const preview = await ask("preview", version).catch((error) => ({ obstacle: error.message }));
    if (!action.isConnected || reason || (isClicked && document.querySelector("dialog[open]"))) return;
    if (preview.obstacle) fill(action, h("small", null, `Cannot be restored: ${preview.obstacle}.`));
    else if (isClicked) restore(state, { table, key }, version, preview);
    else fill(action, h("button", { type: "button", onclick: () => offer(true) }, "Restore this version"));
  }

  let reason = null; // why the table is read-only, as last drawn
  state.drawValueControls = () => {
    if (reason === whyReadOnly(state)) return;
    reason = whyReadOnly(state);
    const say = (text) => fill(action, h("small", null, text));
    if (!version.exists) say("The key does not exist at this revision.");
    else if (version === versions[0]) say("This is the newest version in the list.");
    else if (reason) say(`Cannot be restored: ${reason}.`);
    else offer(false);
  };
  compare();
  state.drawValueControls();
}
