// What the console gains from JavaScript: local times, buttons that copy, and numbers that refresh themselves.
"use strict";

const REFRESH_MS = 5000;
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

async function refresh() {
  const options = { headers: { "highwater-refresh": "1" }, redirect: "error", signal: AbortSignal.timeout(15000) };
  const answer = await fetch(location.href, options);
  if (!answer.ok) throw new Error(answer.statusText);
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  showLocalTimes(page);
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
