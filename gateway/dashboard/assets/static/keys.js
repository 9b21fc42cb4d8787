// Keyboard access: the shortcuts that layout.html lists, and focus for panels that scroll.
const enabled = document.getElementById("shortcuts");
const click = (selector) => document.querySelector(selector)?.click();

function moveFocus(step) {
  const link = "a:not([tabindex='-1'])";
  const rows = [...document.querySelectorAll(`tbody tr:has(${link})`)];
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(current + step, 0)]?.querySelector(link).focus();
}

const keys = {
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  p: () => click("#live"),
  t: () => click("#theme"),
  "?": () => document.getElementById("keys").togglePopover(),
  "/": () => document.querySelector("[type=search]")?.focus(),
};

let previous;
addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (target.closest("#terminal") || document.querySelector("dialog[open]")) return;
  if (key === "Enter" && (event.ctrlKey || event.metaKey) && target.matches("textarea")) {
    target.form?.querySelector("button")?.click();
  }
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const typing = target.matches("input:not([type=checkbox]), select, textarea");
  if (key === "Escape") {
    if (typing) target.blur();
    click("#toast");
  }
  if (typing || !enabled.checked) return;
  if (previous === "g") {
    click(`#sections [data-key="${CSS.escape(key)}"]`);
  } else if (/^[1-9]$/.test(key)) {
    click(`.tabs a:nth-child(${key})`);
  } else if (Object.hasOwn(keys, key)) {
    event.preventDefault();
    keys[key]();
  }
  previous = key;
});

enabled.checked = !localStorage.noShortcuts;
enabled.addEventListener("change", () => (localStorage.noShortcuts = enabled.checked ? "" : "1"));

// The arrow keys scroll only a focused element, and not every browser lets a scrolling element take the focus.
function focusScrollers() {
  for (const panel of document.querySelectorAll("main :is(.panel, pre):not([tabindex])")) {
    if (panel.scrollWidth > panel.clientWidth || panel.scrollHeight > panel.clientHeight) panel.tabIndex = 0;
  }
}
for (const name of ["load", "resize", "rendered", "toggle"]) addEventListener(name, focusScrollers, true);
