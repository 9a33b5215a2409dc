// Saves clicks, and keeps pages up to date. Every page works without it.
"use strict";

// If a page was opened from another site, the browser sent no cookie and got the login page. A request from this page
// sends it.
if (document.querySelector("[data-login]")) {
  fetch(location.href, { method: "HEAD" }).then((answer) => {
    if (answer.redirected && !new URL(answer.url).pathname.startsWith("/console/login")) location.replace(answer.url);
  }, () => {});
}

// Links in mails have their token after the #, which browsers send to no server. It should not stay in the history
// either.
function takeToken() {
  const field = document.getElementById("token"), token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!field || !token) return;
  field.value = token;
  field.parentElement.hidden = true;
  history.replaceState(null, "", location.pathname);
}
takeToken();
addEventListener("hashchange", takeToken);

// The server writes times in UTC. Here they become local, with as many digits.
const two = (n) => String(n).padStart(2, "0");
const day = (t) => `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())}`;
const zone = (t) => {
  const minutes = -t.getTimezoneOffset(), hours = Math.trunc(Math.abs(minutes) / 60);
  return `${minutes < 0 ? "-" : "+"}${two(hours)}:${two(Math.abs(minutes) % 60)}`;
};
function localize(root) {
  for (const element of root.querySelectorAll("time[datetime]")) {
    const t = new Date(element.getAttribute("datetime"));
    if (isNaN(t)) continue;
    const text = `${day(t)} ${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}.${String(t.getMilliseconds()).padStart(3, "0")}`;
    element.title = `${element.textContent} UTC`;
    element.textContent = text.slice(0, element.textContent.length);
  }
  for (const element of root.querySelectorAll("[data-zone]")) element.textContent = Intl.DateTimeFormat().resolvedOptions().timeZone;
  for (const input of root.querySelectorAll("input[data-at]")) { // a moment in UTC, for a picker that has no time zone
    const t = new Date(input.dataset.at);
    if (!isNaN(t)) input.setAttribute("value", `${day(t)}T${two(t.getHours())}:${two(t.getMinutes())}`);
  }
  for (const link of root.querySelectorAll("a[data-ago]")) { // the end of a day that began here
    const t = new Date();
    t.setDate(t.getDate() - link.dataset.ago);
    const address = new URL(link.getAttribute("href"), location.href);
    address.searchParams.set("at", day(t) + zone(t));
    link.setAttribute("href", address.pathname + address.search);
    if (link.dataset.ago > 1) link.textContent = `Last ${t.toLocaleDateString("en", { weekday: "long" })}`;
  }
}

// morph makes an element look like another one. What stays the same is not replaced, so it keeps the focus, the selection and
// its scroll position.
function morph(now, next) {
  if (now.nodeName !== next.nodeName || now.id !== next.id) return now.replaceWith(next);
  if (now.nodeType !== 1) {
    if (now.data !== next.data) now.data = next.data;
    return;
  }
  for (const { name } of [...now.attributes]) if (!next.hasAttribute(name) && name !== "open") now.removeAttribute(name);
  for (const { name, value } of [...next.attributes]) if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  if (now.nodeName === "INPUT" && now !== document.activeElement && next.hasAttribute("value")) now.value = next.getAttribute("value");
  let here = now.firstChild;
  for (const child of [...next.childNodes]) {
    let same = child.id ? here : null; // what is before it has been passed
    while (same && same.id !== child.id) same = same.nextSibling;
    if (same) while (here !== same) here = drop(here);
    if (here && (same || !here.id && !child.id && here.nodeName === child.nodeName)) {
      const after = here.nextSibling;
      morph(here, child);
      here = after;
    } else now.insertBefore(child, here);
  }
  while (here) here = drop(here);
}
function drop(node) {
  const after = node.nextSibling;
  node.remove();
  return after;
}

const main = document.getElementById("main");
let asked, tag;

// load shows another state of this page. It returns false if nothing has changed, and throws if the server does not answer.
async function load(address, headers = {}) {
  asked?.abort();
  const mine = asked = new AbortController();
  const late = setTimeout(() => mine.abort(new Error("late")), 5000);
  try {
    const answer = await fetch(address, { headers, signal: mine.signal });
    if (answer.status === 304) return false;
    if (answer.status >= 500) throw new Error(answer.statusText);
    const next = new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("main");
    if (answer.redirected || !next) {
      location.assign(address);
      return false;
    }
    tag = answer.headers.get("ETag");
    localize(next);
    morph(main, next);
    prepare();
    return true;
  } finally {
    clearTimeout(late);
    if (asked === mine) asked = undefined;
  }
}

// Links of this page that only select another state of it.
async function show(address) {
  clearTimeout(waiting);
  try {
    await load(address);
    history.replaceState(null, "", address);
  } catch (error) {
    if (error.name !== "AbortError") location.assign(address);
  }
}

// Pages with data-live show what happens. If the server does not answer, they say at once how old they are. They stop when nobody
// has been there for a while, because no session would ever be idle otherwise.
let since = Date.now(), there = since, why = "";
const age = document.getElementById("age"), patience = 10 * 60 * 1000;
async function refresh() {
  if (!main.dataset.live || document.hidden || asked || playing) return;
  if (Date.now() - there > patience) {
    why = "Nobody was here, so this page has paused.";
    age.hidden = false;
    return tellAge();
  }
  try {
    await load(location.href, tag ? { "If-None-Match": tag } : {});
    since = Date.now();
    age.hidden = true;
  } catch (error) {
    if (error.name === "AbortError") return; // by a click
    why = "The server does not answer.";
    age.hidden = false;
    tellAge();
  }
}
function tellAge() {
  if (!age.hidden) age.textContent = `${why} This is ${Math.round((Date.now() - since) / 1000)} s old.`;
}

// The slider for versions.
let playing, waiting;
function stop() {
  clearInterval(playing);
  playing = undefined;
  document.getElementById("play")?.replaceChildren("▶ Play");
}
function prepare() {
  const range = document.getElementById("version"), button = document.getElementById("play");
  const list = document.querySelector(".events"), chosen = list?.querySelector("[aria-current]");
  if (chosen) { // scrolls the list, but not the page
    const top = chosen.getBoundingClientRect().top - list.getBoundingClientRect().top;
    if (top < 0 || top + chosen.offsetHeight > list.clientHeight) list.scrollTop += top - list.clientHeight / 2;
  }
  if (!range || !button) return;
  const go = (version) => show(`${location.pathname}?version=${version}`);
  range.oninput = () => {
    stop();
    range.nextElementSibling.textContent = `${range.value} of ${range.max}`;
    clearTimeout(waiting);
    waiting = setTimeout(go, 120, range.value); // each aborted request costs the server a database connection
  };
  button.type = "button";
  button.textContent = playing ? "⏸ Stop" : "▶ Play";
  button.disabled = range.disabled;
  button.onclick = () => {
    if (playing) return stop();
    let version = +range.value < +range.max ? +range.value : 0;
    const step = () => (version < +range.max ? go(++version) : stop());
    playing = setInterval(step, 900);
    step();
  };
}

localize(document);
prepare();
if (main.dataset.live) {
  setInterval(refresh, 1000 * main.dataset.live);
  setInterval(tellAge, 1000);
  addEventListener("offline", refresh);
  for (const sign of ["pointermove", "keydown", "scroll"]) {
    addEventListener(sign, () => {
      const back = Date.now() - there > patience;
      there = Date.now();
      if (back) refresh();
    }, { passive: true });
  }
  document.addEventListener("visibilitychange", refresh);
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-here]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
  event.preventDefault();
  stop();
  show(link.href);
});

// A picker's local time is sent with its time zone.
document.addEventListener("submit", (event) => {
  for (const input of event.target.querySelectorAll("input[type=datetime-local]")) {
    if (!input.value) continue;
    const sent = Object.assign(document.createElement("input"), { type: "hidden", name: input.name, value: input.value + zone(new Date(input.value)) });
    input.removeAttribute("name");
    event.target.append(sent);
  }
});

// A slash leads to the search, unless it is typed into something.
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, select")) return;
  event.preventDefault();
  document.getElementById("find")?.focus();
});
