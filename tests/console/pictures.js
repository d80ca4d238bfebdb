// Plays a small shop on a new cluster for ten minutes, and takes the pictures of the docs: pictures.js HTTP FOLDER.
"use strict";
const { setTimeout: pause } = require("node:timers/promises");
const { Person, launch } = require("./browser");

const [address, folder] = process.argv.slice(2);
const api = require("./api")(address);
let orders = 1000;

function order() {
  const value = { order: ++orders, total: ((orders * 7919) % 20000) / 100, items: ["tea", "cups"], paid: true };
  return { key: `customer-${(orders * 37) % 500}`, value, headers: { source: "shop" } };
}

function failure({ order }) {
  if (order % 9001 === 0) return "the customer has no billing address";
  return order % 14009 === 0 && "HTTP 502 from the tax service";
}

async function work(group, failureOf) {
  const { messages } = await api(`queues/orders/${group}/receive`, { max: 1000, worker: `${group}-1` });
  const outcomes = messages.map(({ lease, value }) => ({ lease, reason: failureOf(value) || undefined }));
  const [fail, ack] = [true, false].map((hasFailed) => outcomes.filter(({ reason }) => Boolean(reason) === hasFailed));
  await api(`queues/orders/${group}/settle`, { ack, fail });
}

(async () => {
  for (const name of ["orders", "payments", "signups"]) await api("topics", { name, partitions: 3 });
  for (let second = 0; second < 600; second++) {
    const length = Math.round(70 + 35 * Math.sin(second / 45) + 12 * Math.sin(second / 7) + second / 20);
    const messages = Array.from({ length }, order);
    await Promise.all([api("topics/orders/batch", { messages }), work("invoice", failure), work("e-mail", () => false), pause(1000)]);
  }
  await api("groups/statistics/seek", { topic: "orders", to: "-20s" });
  const browser = await launch();
  for (const [name, path, colorScheme, height, unfolded] of [
    ["overview", "", "light", 620],
    ["messages", "/messages?topic=orders", "dark", 800, "total"],
    ["dead-letters", "/dead-letters?topic=orders&group=invoice", "light", 900, "attempts"],
  ]) {
    const { page } = await Person.at(browser, address, { colorScheme, viewport: { width: 1280, height } });
    await page.goto(`/console${path}`);
    if (unfolded) await page.locator("summary", { hasText: unfolded }).first().click();
    await page.screenshot({ path: `${folder}/${name}.png` });
  }
  await browser.close();
})();
