// Keyboard shortcuts. layout.html lists them for the user.
const sections = { o: "/", s: "/services", n: "/nodes", w: "/networks", e: "/events" };
const click = (selector) => document.querySelector(selector)?.click();

function moveFocus(step) {
  const rows = [...document.querySelectorAll("tbody tr:has(a)")];
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(current + step, 0)]?.querySelector("a").focus();
}

const keys = {
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  p: () => click("#live"),
  t: () => click("#theme"),
  "?": () => click("#help"),
  "/": () => document.querySelector("[type=search]")?.focus(),
};

let previous;
addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || target.closest("#terminal")) return;
  if (key === "Escape") {
    target.blur();
    click("#toast");
  }
  if (target.matches("input, select")) return;
  if (previous === "g" && key in sections) {
    location.assign(sections[key]);
  } else if (/^[1-9]$/.test(key)) {
    click(`.tabs a:nth-child(${key})`);
  } else if (key in keys) {
    event.preventDefault();
    keys[key]();
  }
  previous = key;
});
