// What the console gains from JavaScript: local times, buttons that copy, numbers that refresh themselves, and searches that go on.
"use strict";

const REFRESH_MS = 5000;
// A search pauses when it has found this many more.
const FOUND_MAX = 50;
const localTime = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const live = document.querySelector("#live input");

function showLocalTimes(root) {
  for (const time of root.querySelectorAll("time")) {
    const date = new Date(time.dateTime);
    if (!Number.isNaN(date.getTime())) time.textContent = localTime.format(date);
  }
}

function addCopyButton(command) {
  const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Copy" });
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(command.querySelector("code").textContent);
    button.textContent = "Copied";
  });
  command.append(button);
}

// A part is not replaced under somebody's hands.
function isInUse(part) {
  const selection = getSelection();
  return (
    part.querySelector(":focus-visible, :active, button:hover, details[open]") !== null ||
    (!selection.isCollapsed && selection.containsNode(part, true))
  );
}

function replace(part, fresh) {
  const scrolled = [...part.querySelectorAll(".table")].map((table) => table.scrollLeft);
  part.replaceWith(fresh);
  fresh.querySelectorAll(".table").forEach((table, index) => (table.scrollLeft = scrolled[index] ?? 0));
}

async function load(address, signal) {
  const answer = await fetch(address, { headers: { "highwater-refresh": "1" }, redirect: "error", signal });
  if (!answer.ok) throw new Error(answer.statusText);
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  showLocalTimes(page);
  return page;
}

async function refresh() {
  const page = await load(location.href, AbortSignal.timeout(15000));
  for (const part of document.querySelectorAll("[data-live]")) {
    const fresh = page.getElementById(part.id);
    if (fresh && !fresh.isEqualNode(part) && !isInUse(part)) replace(part, fresh);
  }
}

async function keepFresh() {
  if (live.checked && !document.hidden) {
    document.getElementById("stale").hidden = await refresh().then(
      () => true,
      () => false,
    );
  }
  setTimeout(keepFresh, REFRESH_MS);
}

// Adds the results of the next step of a search to those that are shown, and returns their number.
function addStep(page) {
  const found = document.getElementById("found");
  const fresh = page.getElementById("found");
  const rows = "table" in found.dataset && found.querySelector("tbody");
  if (rows) rows.append(...(fresh.querySelector("tbody")?.children ?? []));
  else found.append(...fresh.children);
  const progress = page.getElementById("progress");
  document.getElementById("progress").replaceWith(progress);
  return Number(progress.dataset.found);
}

// Follows the link to the next step until the search is complete, has filled a page, or is stopped.
async function searchOn(foundBefore) {
  const next = () => document.querySelector("[data-continue]");
  if (!next() || foundBefore >= FOUND_MAX) return;
  const stopping = new AbortController();
  // It stands outside of what each step replaces, so that it cannot vanish under a click.
  const stop = Object.assign(document.createElement("button"), { type: "button", id: "stop", textContent: "Stop" });
  stop.addEventListener("click", () => stopping.abort());
  document.getElementById("progress").before(stop);
  document.getElementById("failed")?.remove();
  try {
    for (let found = foundBefore; next() && found < FOUND_MAX; ) found += addStep(await load(next().href, stopping.signal));
  } catch {
    const notice = { id: "failed", className: "notice bad", role: "alert", textContent: "A step of the search has failed. You can continue it." };
    if (!stopping.signal.aborted) stop.before(Object.assign(document.createElement("p"), notice));
  }
  const hadFocus = document.activeElement === stop;
  stop.remove();
  if (hadFocus) next()?.focus();
}

document.addEventListener("click", (event) => {
  if (!event.target.closest("[data-continue]")) return;
  event.preventDefault();
  searchOn(0);
  document.getElementById("stop").focus();
});

searchOn(Number(document.getElementById("progress")?.dataset.found));
showLocalTimes(document);
if (navigator.clipboard) document.querySelectorAll(".command").forEach(addCopyButton);

// Back to the form, with what was typed into it.
document.querySelector("[data-back]")?.addEventListener("click", (event) => {
  if (!document.referrer.startsWith(location.origin) || history.length < 2) return;
  event.preventDefault();
  history.back();
});

if (document.querySelector("main [data-live]")) {
  live.parentElement.hidden = false;
  live.checked = sessionStorage.getItem("live") !== "false";
  live.addEventListener("change", () => sessionStorage.setItem("live", live.checked));
  setTimeout(keepFresh, REFRESH_MS);
}
