// Posts forms with the CSRF token, and shows the outcome.
const toast = document.getElementById("toast");
const pending = new Set();
let timer;

// An error stays until it is dismissed.
function tell(text, tone) {
  toast.textContent = text;
  toast.className = `banner ${tone}`;
  clearTimeout(timer);
  if (tone === "good") timer = setTimeout(() => toast.replaceChildren(), 3000);
}

async function post(form, label) {
  tell(`${label}…`, "busy");
  const response = await fetch(form.action, {
    method: "POST",
    headers: { "X-Csrf-Token": localStorage.csrf ?? "" },
    body: new URLSearchParams(new FormData(form)),
  });
  // A form with data-target shows its result or its error in that element.
  if (form.dataset.target && response.headers.get("Content-Type")?.startsWith("text/html")) {
    const target = document.getElementById(form.dataset.target);
    target.innerHTML = await response.text();
    toast.replaceChildren();
    return target.focus();
  }
  if (!response.ok) throw new Error(await response.text());
  tell(`${label}: accepted`, "good");
  if (response.headers.has("Location")) location.assign(response.headers.get("Location"));
  else if (!document.getElementById("live")) location.reload();
}

addEventListener("submit", (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  event.preventDefault();
  if (pending.has(form) || (form.dataset.confirm && !confirm(form.dataset.confirm))) return;
  const label = form.querySelector("button").firstChild.textContent.trim();
  pending.add(form);
  post(form, label)
    .catch((error) => tell(`${label}: ${error.message}`, "bad"))
    .finally(() => pending.delete(form));
});

toast.addEventListener("click", () => toast.replaceChildren());
