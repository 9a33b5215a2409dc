// Runs assets/console.js in a minimal browser, with what the page of a stream needs.
"use strict";
const assert = require("node:assert"), fs = require("node:fs"), vm = require("node:vm");

// A node as far as the script uses it.
class Node {
  constructor(name, attributes = {}, children = [], text = "") {
    Object.assign(this, { nodeName: name, nodeType: name === "#text" ? 3 : 1, map: new Map(Object.entries(attributes)), childNodes: [], data: text, dataset: {}, parent: null });
    for (const [key, value] of this.map) if (key.startsWith("data-")) this.dataset[key.slice(5)] = value;
    for (const child of children) this.insertBefore(child, null);
  }
  get id() { return this.map.get("id") ?? ""; }
  get attributes() { return [...this.map].map(([name, value]) => ({ name, value })); }
  get children() { return this.childNodes.filter((c) => c.nodeType === 1); }
  get firstChild() { return this.childNodes[0] ?? null; }
  get nextSibling() { return this.parent.childNodes[this.parent.childNodes.indexOf(this) + 1] ?? null; }
  get nextElementSibling() { return this.parent.children[this.parent.children.indexOf(this) + 1] ?? null; }
  get textContent() { return this.data + this.childNodes.map((c) => c.textContent).join(""); }
  set textContent(text) { this.childNodes = []; this.insertBefore(new Node("#text", {}, [], text), null); }
  hasAttribute(name) { return this.map.has(name); }
  getAttribute(name) { return this.map.get(name) ?? null; }
  setAttribute(name, value) { this.map.set(name, value); }
  removeAttribute(name) { this.map.delete(name); }
  remove() { this.parent.childNodes.splice(this.parent.childNodes.indexOf(this), 1); this.parent = null; }
  insertBefore(child, before) {
    child.parent?.childNodes.splice(child.parent.childNodes.indexOf(child), 1);
    const at = before ? this.childNodes.indexOf(before) : this.childNodes.length;
    this.childNodes.splice(at, 0, child);
    child.parent = this;
  }
  replaceWith(next) { this.parent.insertBefore(next, this); this.remove(); }
  replaceChildren(text) { this.textContent = text; }
  all() { return this.childNodes.flatMap((c) => [c, ...c.all()]); }
  querySelector() { return null; }
  closest() { return null; }
}
const text = (t) => new Node("#text", {}, [], t);
const link = (id, t) => new Node("A", { id }, [text(t)]);
const page = (...events) => new Node("MAIN", { id: "main", "data-live": "2" }, [
  new Node("INPUT", { id: "version", value: "1", max: "9" }), new Node("OUTPUT"), new Node("BUTTON", { id: "play" }), new Node("OL", {}, events)]);
const main = page(link("event-1", "placed")), age = new Node("P", { id: "age" });
age.hidden = true;

const fetched = [], timers = new Map(), ticks = [], listeners = {}, findById = (id) => main.all().find((n) => n.id === id) ?? { main, age }[id] ?? null;
let respond, clock = 0;
vm.runInNewContext(fs.readFileSync("assets/console.js", "utf8"), {
  document: {
    getElementById: findById, querySelector: () => null, querySelectorAll: () => [], activeElement: null, hidden: false,
    addEventListener: (type, listener) => { listeners[type] = listener; },
  },
  location: { hash: "", pathname: "/s", href: "/s", assign: (address) => assert.fail(`the whole page is loaded: ${address}`) },
  history: { replaceState() {} }, addEventListener: (type, listener) => { listeners[type] = listener; }, AbortController, URLSearchParams, Intl,
  Date: class extends Date { static now() { return clock; } },
  DOMParser: class { parseFromString(next) { return { getElementById: () => next }; } },
  fetch: async (address, { headers }) => { fetched.push([address, headers["If-None-Match"]]); return respond(); },
  setTimeout: (run, ms, ...args) => { const id = {}; if (ms < 1000) timers.set(id, () => run(...args)); return id; },
  clearTimeout: (id) => timers.delete(id), setInterval: (run) => ticks.push(run), clearInterval() {},
});
const settled = () => new Promise(setImmediate);
const shows = (next) => () => ({ status: 200, headers: { get: () => '"2-x"' }, text: async () => next });
const [refresh, showAge] = ticks;

(async () => {
  const slider = findById("version");
  respond = shows(page(link("event-1", "placed")));
  for (const version of ["2", "3", "4"]) {
    slider.value = version;
    slider.oninput();
  }
  assert.deepEqual(fetched, [], "nothing is requested while the slider moves");
  assert.equal(timers.size, 1);
  for (const run of timers.values()) run();
  await settled();
  assert.deepEqual(fetched, [["/s?version=4", undefined]]);

  // What has the focus stays the same element, while something new appears before and after it.
  const focused = findById("event-1");
  respond = shows(page(link("event-0", "earlier"), link("event-1", "placed"), link("event-2", "paid")));
  await refresh();
  assert.deepEqual(fetched[1], ["/s", '"2-x"'], "the refresh is a conditional request");
  assert.equal(findById("event-1"), focused);
  assert.equal(main.childNodes[3].textContent, "earlierplacedpaid");
  respond = () => ({ status: 304 });
  await refresh();
  assert.equal(main.childNodes[3].textContent, "earlierplacedpaid");

  // A page that cannot be refreshed shows its age.
  respond = () => { throw new TypeError("refused"); };
  clock = 2000;
  await refresh();
  assert.match(age.textContent, /does not respond. This is 2 s old/);
  assert.equal(age.hidden, false);
  clock = 9000;
  showAge();
  assert.match(age.textContent, /9 s old/);
  respond = () => ({ status: 304 });
  await refresh();
  assert.equal(age.hidden, true);

  // An unused page stops refreshing, so that its session can end.
  clock += 11 * 60 * 1000;
  const before = fetched.length;
  await refresh();
  assert.equal(fetched.length, before);
  assert.match(age.textContent, /paused. This is 660 s old/);
  listeners.pointermove();
  await settled();
  assert.equal(fetched.length, before + 1);
  assert.equal(age.hidden, true);
})();
