// Watches a table with an EventSource, and reopens it after the last event if it fails or falls silent.
// `parameters` are those of GET /v1/watch. `onEvent` gets the name and the data of each event, and
// "interrupted" before each new attempt. Returns a function that ends the watch.
function watch(parameters, onEvent) {
  let source, timer, token = "", delayMs = 250;

  function open() {
    const query = new URLSearchParams(parameters);
    if (token) query.set("resume_token", token);
    source = new EventSource(`/v1/watch?${query}`);
    source.onerror = reopen;
    for (const name of ["state", "pairs", "complete", "changes", "progress", "failed"]) {
      source.addEventListener(name, receive);
    }
    timer = setTimeout(reopen, 40_000); // Nodes send an event at least every 15 seconds.
  }

  function receive(event) {
    token = event.lastEventId || token;
    delayMs = 250;
    clearTimeout(timer);
    timer = setTimeout(reopen, 40_000);
    if (event.type === "failed") close();
    onEvent(event.type, JSON.parse(event.data));
  }

  function reopen() {
    close();
    timer = setTimeout(open, delayMs * (0.5 + Math.random()));
    delayMs = Math.min(2 * delayMs, 10_000);
    onEvent("interrupted", {});
  }

  function close() {
    clearTimeout(timer);
    source.close();
  }

  open();
  return close;
}
