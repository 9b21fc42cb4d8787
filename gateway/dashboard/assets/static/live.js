// Keeps the page current. htmx merges the server's HTML into it, which preserves focus, selection and scroll position.
import { offerSignIn } from "./actions.js";

const main = document.getElementById("main");
const button = document.getElementById("live");
const banner = document.getElementById("stale");
const silenceLimit = 50_000; // ms; longer than the server takes for a page after its last ping
const sessionEnded = Symbol();
let htmx, source, timer;
let paused = false;
let failures = 0;

function show(state, tone, reason = "") {
  button.textContent = state;
  button.className = `status ${tone}`;
  if (reason === sessionEnded) return offerSignIn(banner);
  const text = reason && `This page is out of date: ${reason}.`;
  if (banner.textContent !== text) banner.textContent = text;
}

const rendered = () => dispatchEvent(new Event("rendered"));

function disconnect() {
  source?.close();
  clearTimeout(timer);
}

// EventSource does not expose the status of a response.
async function explainRejection() {
  const response = await fetch(location.href, { method: "HEAD" }).catch(() => null);
  if (failures === 0 || paused) return; // the stream has resumed or was paused
  show("offline", "bad", response?.status === 401 ? sessionEnded : "the dashboard rejected the update request; reload to see why");
}

function retry() {
  const refused = source.readyState === EventSource.CLOSED;
  disconnect();
  // Do not report the first failure, which may only mean that the browser is leaving the page.
  if (refused) explainRejection();
  else if (failures > 0) show("offline", "bad", "the dashboard is not responding");
  timer = setTimeout(connect, Math.min(500 * 2 ** failures++, 15_000));
}

function on(name, handle) {
  source.addEventListener(name, (event) => {
    failures = 0;
    clearTimeout(timer);
    timer = setTimeout(retry, silenceLimit);
    handle(JSON.parse(event.data));
  });
}

// A hidden tab does not connect. It therefore puts no load on the cluster, and does not use one of the browser's six
// connections per host.
function connect() {
  disconnect();
  if (paused || document.hidden) return show("paused", "idle");
  if (!htmx) return show("connecting", "idle");
  source = new EventSource(location.pathname + location.search);
  source.onerror = retry;
  timer = setTimeout(retry, silenceLimit);
  on("page", (text) => {
    htmx.swap({ text, target: main, sourceElement: main, swap: "innerMorph" }).then(rendered);
    show("live", "good");
  });
  on("same", () => show("live", "good"));
  on("ping", () => {});
  on("stale", (why) => show("stale", "warn", why));
  on("ended", () => {
    if (main.querySelector("[data-keep]")) show("offline", "bad", sessionEnded);
    else location.assign(`/login?next=${encodeURIComponent(location.pathname + location.search)}`);
  });
}

button.addEventListener("click", () => {
  paused = !paused;
  connect();
});
document.addEventListener("visibilitychange", connect);

// Wait briefly, because loading htmx and starting the stream would compete with the first paint. The pause button
// already works meanwhile.
await new Promise((resolve) => setTimeout(resolve, 100));
({ default: htmx } = await import("../third_party/htmx/htmx.esm.min.js"));
// actions.js sets data-keep on edited forms and on their results. charts.js draws into each plot.
htmx.config.morphSkip = "[data-keep], dialog[open], .plot";
htmx.config.morphIgnore.push("open", "tabindex");
connect();
