// This script saves clicks and keeps pages up to date. Every page also works without it.
"use strict";

// morph updates a node to match another node. Unchanged nodes are not replaced, so they keep the focus, the selection
// and their scroll position.
function morph(now, next) {
  if (now.nodeName !== next.nodeName || now.id !== next.id) return now.replaceWith(next);
  if (now.nodeType !== 1) {
    if (now.data !== next.data) now.data = next.data;
    return;
  }
  const isEdited = now.type !== "range" && now.value !== now.defaultValue;
  for (const { name } of [...now.attributes]) {
    if (!next.hasAttribute(name) && name !== "open") now.removeAttribute(name);
  }
  for (const { name, value } of [...next.attributes]) {
    if (now.getAttribute(name) !== value) now.setAttribute(name, value);
  }
  if (now.nodeName === "INPUT" && !isEdited && now !== document.activeElement && next.hasAttribute("value")) {
    now.value = next.getAttribute("value");
  }
  let here = now.firstChild;
  for (const child of [...next.childNodes]) {
    let same = child.id ? here : null; // earlier siblings have already been handled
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
let activeRequest, etag;

// load shows another state of this page. It returns false if nothing has changed, and throws if the server does not
// respond.
async function load(address, headers = {}) {
  activeRequest?.abort();
  const request = new AbortController();
  activeRequest = request;
  const timeout = setTimeout(() => request.abort(new Error("late")), 5000);
  try {
    const response = await fetch(address, { headers, signal: request.signal });
    if (response.status === 304) return false;
    if (response.status >= 500) throw new Error(response.statusText);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const next = page.getElementById("main");
    if (response.redirected || !next) {
      location.assign(address);
      return false;
    }
    etag = response.headers.get("ETag");
    // Another tab may have changed the time zone.
    const zone = document.getElementById("zone"), nextZone = page.getElementById("zone");
    if (zone && nextZone) morph(zone, nextZone);
    morph(main, next);
    prepare();
    drawLag();
    return true;
  } finally {
    clearTimeout(timeout);
    if (activeRequest === request) activeRequest = undefined;
  }
}

// show follows a link that only selects another state of this page.
async function show(address) {
  clearTimeout(sliderTimer);
  try {
    await load(address);
    history.replaceState(null, "", address);
  } catch (error) {
    if (error.name !== "AbortError") location.assign(address);
  }
}

// Pages with data-live refresh themselves. If the server does not respond, the page immediately shows its age.
// Refreshing pauses when the user is inactive, because otherwise a session would never become idle.
let lastRefresh = Date.now();
let lastActivity = lastRefresh;
let staleReason = "";
const age = document.getElementById("age");
const idleTimeout = 10 * 60 * 1000;
async function refresh() {
  if (!main.dataset.live || document.hidden || activeRequest || playing) return;
  if (Date.now() - lastActivity > idleTimeout) {
    staleReason = "You were inactive, so this page has paused.";
    age.hidden = false;
    return showAge();
  }
  try {
    await load(location.href, etag ? { "If-None-Match": etag } : {});
    lastRefresh = Date.now();
    age.hidden = true;
  } catch (error) {
    if (error.name === "AbortError") return; // by a click
    staleReason = "The server does not respond.";
    age.hidden = false;
    showAge();
  }
}
function showAge() {
  if (age.hidden) return;
  age.textContent = `${staleReason} This is ${Math.round((Date.now() - lastRefresh) / 1000)} s old.`;
}

// The slider for versions.
let playing, sliderTimer;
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
    clearTimeout(sliderTimer);
    sliderTimer = setTimeout(go, 120, range.value); // each aborted request costs the server a database connection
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

// The chart of a consumer's lag. The server stores no history, so each refresh of the page adds a sample.
const lagSamples = [];
function drawLag() {
  const chart = document.getElementById("lag-chart");
  if (!chart) return;
  const maxSamples = 10_000; // more than five hours
  const maxPause = 15_000, now = Date.now();
  const lag = Number(chart.dataset.lag), previous = lagSamples.at(-1);
  // The line has a gap where the lag was unknown (-1), or the page was not refreshed.
  const continues = previous?.lag >= 0 && now - previous.time <= maxPause;
  lagSamples.push({ time: now, lag, continues });
  if (lagSamples.length > maxSamples) lagSamples.shift();

  const known = lagSamples.filter((sample) => sample.lag >= 0);
  const peak = Math.max(0, ...known.map((sample) => sample.lag)), top = Math.max(10, peak);
  const start = new Date(lagSamples[0].time), duration = Math.max(1, now - start);
  const line = known.map((sample) => {
    const x = 100 - 100 * (now - sample.time) / duration, y = 100 - 100 * sample.lag / top;
    const point = `${x.toFixed(2)} ${y.toFixed(2)}`;
    return sample.continues ? `L${point}` : `M${point}h0`; // h0 makes a single sample visible
  });
  document.getElementById("lag-line").setAttribute("d", line.join(""));
  document.getElementById("lag-plot").setAttribute("aria-label", `The highest lag was ${peak}.`);
  document.getElementById("lag-peak").textContent = top.toLocaleString("en");
  document.getElementById("lag-start").textContent = start.toTimeString().slice(0, 8);
  chart.hidden = false;
}

prepare();
drawLag();
if (main.dataset.live) {
  setInterval(refresh, 1000 * main.dataset.live);
  setInterval(showAge, 1000);
  addEventListener("offline", refresh);
  for (const eventType of ["pointermove", "keydown", "scroll"]) {
    addEventListener(eventType, () => {
      const wasIdle = Date.now() - lastActivity > idleTimeout;
      lastActivity = Date.now();
      if (wasIdle) refresh();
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

// The slash key focuses the search box, unless the user is typing in a form field.
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, select")) return;
  event.preventDefault();
  document.getElementById("find")?.focus();
});
