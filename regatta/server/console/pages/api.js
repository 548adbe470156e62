// Requests to the node, with the user's token if the node requires one.

const place = "regatta-token";
const response_ms_max = 25_000; // longer than the node's own timeout

// Whether the node is responding, and when it last did. Dispatches "change" when the former changes.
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

export async function call(route, fields = {}, wait_ms = response_ms_max) {
  for (;;) {
    const token = sessionStorage.getItem(place);
    const { status, text } = await send(route, fields, token, wait_ms);
    if (status === 200) return JSON.parse(text);
    const problem = problemIn(text) ?? `The node responded with status ${status}.`;
    if (status !== 401) throw new CallError(status, problem);
    // Another request may have prompted for a token in the meantime.
    if (token === sessionStorage.getItem(place)) await identify(token ? problem : "");
  }
}

function post(route, fields, token, signal) {
  const headers = { "Content-Type": "application/json" };
  if (token) headers.Authorization = `Bearer ${token}`;
  return fetch(`/console/api/${route}`, { method: "POST", headers, body: JSON.stringify(fields), signal });
}

// Yields the server-sent events of a route.
export async function* events(route, fields, signal) {
  const response = await post(route, fields, sessionStorage.getItem(place), signal);
  if (!response.ok) throw new CallError(response.status, "");
  let text = "";
  for await (const chunk of readAll(response.body.pipeThrough(new TextDecoderStream()))) {
    const blocks = (text + chunk).split("\n\n");
    text = blocks.pop();
    for (const block of blocks) {
      const lines = block.split("\n").map((line) => line.split(/: (.*)/s));
      const { id, event, data } = Object.fromEntries(lines);
      yield { id, name: event, data: JSON.parse(data) };
    }
  }
}

// Not all browsers can iterate over a stream directly.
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
    noteContact(isLate ? "is not responding" : "is unreachable");
    throw new CallError(0, `The node is ${isLate ? "not responding." : "unreachable. Is it running?"}`);
  }
}

// Returns the error message in a response body, or nothing if the body did not come from the node.
function problemIn(text) {
  try {
    return JSON.parse(text).message;
  } catch {
    return null;
  }
}

let asking = null;

// Prompts for a token, once for all requests that need one.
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
      // If the user enters no token, the requests that need one prompt again.
      if (input.value) sessionStorage.setItem(place, input.value);
      input.value = "";
      showForget();
      resolve();
    };
  });
}

// Shows the "Forget token" button while a token is stored.
export function showForget() {
  const button = document.getElementById("forget");
  button.hidden = !sessionStorage.getItem(place);
  button.onclick = () => {
    sessionStorage.removeItem(place);
    location.reload();
  };
}
