// This script helps with forms. Every form also works without it.
"use strict";

// If a page was opened from another site, the browser sent no cookie and got the login page. A request from this page
// sends it.
if (document.querySelector("[data-login]")) {
  fetch(location.href, { method: "HEAD" }).then((response) => {
    if (!response.redirected) return;
    const loggedIn = !new URL(response.url).pathname.startsWith("/console/login");
    if (loggedIn) location.replace(response.url);
  }, () => {});
}

// Links in emails have their token after the #, because browsers do not send that part to a server. The token is also
// removed from the browser's history.
function takeToken() {
  const field = document.getElementById("token"), token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!field || !token) return;
  field.value = token;
  field.parentElement.hidden = true;
  history.replaceState(null, "", location.pathname);
}
takeToken();
addEventListener("hashchange", takeToken);

// A form is submitted once, however often its button is pressed while the browser waits for the next page. The server
// also recognizes a repetition, but the browser would discard the response to the first request.
let isSubmitting = false;
document.addEventListener("submit", (event) => {
  if (event.target.method !== "post") return;
  if (isSubmitting) return event.preventDefault();
  isSubmitting = true;
  setTimeout(() => { isSubmitting = false; }, 15_000); // the user may have stopped the navigation
});
addEventListener("pageshow", () => { isSubmitting = false; });
window.navigation?.addEventListener("navigateerror", () => { isSubmitting = false; });

// After Back, the browser may show a page as it was. A login or a change of an account is then a new request, which the
// server must not take for a repetition.
addEventListener("pageshow", (event) => {
  if (!event.persisted) return;
  for (const input of document.querySelectorAll('form[action^="/console/"] [name=once]')) input.value = crypto.randomUUID();
});
