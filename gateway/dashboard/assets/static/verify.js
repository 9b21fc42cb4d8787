// Loads the page again with the CSRF token, because the cookie alone does not give access to plans and variable values.
const response = await fetch(location.href, { headers: { "X-Csrf-Token": localStorage.csrf ?? "" } });
const page = new DOMParser().parseFromString(await response.text(), "text/html");
document.querySelector("main").replaceChildren(...page.querySelector("main").childNodes);
dispatchEvent(new Event("rendered"));
