// Applies the chosen theme. It runs before the first paint, so that the other theme does not flash.
document.documentElement.style.colorScheme = localStorage.theme ?? "";

addEventListener("click", (event) => {
  if (event.target.id !== "theme") return;
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const other = system === "dark" ? "light" : "dark";
  document.documentElement.style.colorScheme = localStorage.theme = localStorage.theme === other ? "" : other;
});
