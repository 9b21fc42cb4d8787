// Loads the page again with the CSRF token, for what the cookie alone may not see.
const response = await fetch(location.href, { headers: { "X-Csrf-Token": localStorage.csrf ?? "" } });
const page = new DOMParser().parseFromString(await response.text(), "text/html");
document.querySelector("main").replaceWith(page.querySelector("main"));
