// Connects a terminal to a command in a task. shell.go describes the messages.
const form = document.getElementById("shell");
const button = form.querySelector("button");
const outcome = form.querySelector("output");
const element = document.getElementById("terminal");
const maxMessage = 16384; // bytes; a longer paste goes in pieces
const size = () => `${terminal.cols} ${terminal.rows}`;
let socket, terminal;

function send(message) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(message);
}

// xterm.js is three times as large as the rest of the page, so it is loaded only when the user first connects.
async function openTerminal() {
  const [{ Terminal }, { FitAddon }] = await Promise.all([
    import("../third_party/xterm/xterm.mjs"),
    import("../third_party/xterm-fit/addon-fit.mjs"),
  ]);
  const style = getComputedStyle(element.parentElement);
  const fit = new FitAddon();
  terminal = new Terminal({
    fontFamily: style.fontFamily,
    fontSize: 13,
    scrollback: 5000,
    theme: { background: style.backgroundColor },
  });
  terminal.loadAddon(fit);
  terminal.open(element);
  // Tab belongs to the shell while it is connected. Shift+Tab always leaves the terminal.
  terminal.attachCustomKeyEventHandler((e) => e.key !== "Tab" || (!e.shiftKey && socket?.readyState === WebSocket.OPEN));
  terminal.onResize(() => send(size()));
  terminal.onBinary((text) => send(Uint8Array.from(text, (c) => c.charCodeAt(0))));
  terminal.onData((text) => {
    const bytes = new TextEncoder().encode(text);
    for (let i = 0; i < bytes.length; i += maxMessage) send(bytes.subarray(i, i + maxMessage));
  });
  fit.fit();
  new ResizeObserver(() => fit.fit()).observe(element);
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  button.disabled = true;
  try {
    if (!terminal) await openTerminal();
  } catch {
    outcome.value = "the terminal could not be loaded; reload the page";
    return;
  }
  const query = new URLSearchParams([...new FormData(form), ["size", size()]]);
  let ending = "the connection was closed";
  terminal.reset();
  socket = new WebSocket(`${form.action.replace(/^http/, "ws")}?${query}`, localStorage.csrf);
  socket.binaryType = "arraybuffer";
  socket.onopen = () => {
    outcome.value = "connected; Shift+Tab leaves the terminal";
    send(size());
    terminal.focus();
  };
  socket.onmessage = ({ data }) => {
    if (typeof data === "string") ending = data;
    else terminal.write(new Uint8Array(data), () => send("ack"));
  };
  socket.onclose = () => {
    outcome.value = ending;
    ready();
  };
});

function ready() {
  button.disabled = false;
  button.focus();
}
ready();
