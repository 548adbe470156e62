// Calls of the node, with the token of who looks if the node asks for one.

const place = "regatta-token";
const answer_ms_max = 25_000; // the node itself gives up before

// Whether the node answers, and when it last did. Who listens for "change" hears when that changes.
export const contact = Object.assign(new EventTarget(), { heard: new Date(), problem: "" });

function noteContact(problem) {
  if (!problem) contact.heard = new Date();
  if (problem === contact.problem) return;
  contact.problem = problem;
  contact.dispatchEvent(new Event("change"));
}

export class CallError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export async function call(route, fields = {}, wait_ms = answer_ms_max) {
  for (;;) {
    const token = sessionStorage.getItem(place);
    const { status, text } = await send(route, fields, token, wait_ms);
    if (status === 200) return JSON.parse(text);
    const problem = problemIn(text) ?? `The node answers with ${status}.`;
    if (status !== 401) throw new CallError(status, problem);
    // Another call may have asked for one meanwhile.
    if (token === sessionStorage.getItem(place)) await identify(token ? problem : "");
  }
}

function post(route, fields, token, signal) {
  const headers = { "Content-Type": "application/json" };
  if (token) headers.Authorization = `Bearer ${token}`;
  return fetch(`/console/api/${route}`, { method: "POST", headers, body: JSON.stringify(fields), signal });
}

// Yields the server-sent events that a route answers with.
export async function* events(route, fields, signal) {
  const response = await post(route, fields, sessionStorage.getItem(place), signal);
  if (!response.ok) throw new CallError(response.status, "");
  let text = "";
  for await (const piece of readAll(response.body.pipeThrough(new TextDecoderStream()))) {
    const blocks = (text + piece).split("\n\n");
    text = blocks.pop();
    for (const block of blocks) {
      const lines = block.split("\n").map((line) => line.split(/: (.*)/s));
      const { id, event, data } = Object.fromEntries(lines);
      yield { id, name: event, data: JSON.parse(data) };
    }
  }
}

// Not all browsers can loop over a stream itself.
async function* readAll(stream) {
  const reader = stream.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    yield value;
  }
}

async function send(route, fields, token, wait_ms) {
  try {
    const response = await post(route, fields, token, AbortSignal.timeout(wait_ms));
    const text = await response.text();
    noteContact("");
    return { status: response.status, text };
  } catch (error) {
    const isLate = error.name === "TimeoutError";
    noteContact(isLate ? "doesn't answer" : "can't be reached");
    throw new CallError(0, isLate ? "The node doesn't answer." : "The node can't be reached. Is it running?");
  }
}

// Returns what an answer says that went wrong, nothing if it is not the node's own.
function problemIn(text) {
  try {
    return JSON.parse(text).message;
  } catch {
    return null;
  }
}

let asking = null;

// Asks for a token, once for all calls that need one.
export function identify(problem = "") {
  asking ??= ask(problem).finally(() => (asking = null));
  return asking;
}

function ask(problem) {
  const dialog = document.getElementById("identify");
  const input = dialog.querySelector("input");
  document.getElementById("identify-problem").textContent = problem;
  document.getElementById("identify-warning").hidden = window.isSecureContext;
  input.value = "";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      // Who gives none is asked again by the calls that need one.
      if (input.value) sessionStorage.setItem(place, input.value);
      input.value = "";
      showForget();
      resolve();
    };
  });
}

// Shows the button that forgets the token while there is one.
export function showForget() {
  const button = document.getElementById("forget");
  button.hidden = !sessionStorage.getItem(place);
  button.onclick = () => {
    sessionStorage.removeItem(place);
    location.reload();
  };
}
