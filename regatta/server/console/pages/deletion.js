// What Browse shows in place of the keys of a deleted table.

import { connection, undeleteCommand } from "./commands.js";
import { copyButton } from "./copy.js";
import { h, note } from "./dom.js";
import { time } from "./format.js";
import { marked } from "./marks.js";

// Returns when the selected table was deleted and how to undelete it; nothing unless it is deleted.
export function drawDeletion({ table, details: { deletion } }) {
  if (!deletion) return null;
  const { client } = connection;
  const command = deletion.can_undelete && undeleteCommand(client, table);
  const who = client.wants_token ? "A subject with admin permission on it" : "This command";
  return h(
    "div",
    { class: "deletion", role: "status" },
    note(["This table was deleted at ", h("time", null, time(new Date(deletion.time_ms))), "."], "warning"),
    command && [
      h("p", null, `${who} can bring it back, for as long as its history is kept:`),
      h("pre", { tabindex: "0" }, marked(command)),
      copyButton(() => command, "Copy command"),
    ],
  );
}
