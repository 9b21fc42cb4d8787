// Keeps the CSRF token of a new session. Unlike cookies, localStorage is not shared with other ports.
const next = document.querySelector("[data-csrf]");
if (next) {
  localStorage.csrf = next.dataset.csrf;
  location.replace(next.href);
}
