// Plays a small shop on a new cluster for ten minutes, and takes the pictures of the docs: pictures.js HTTP FOLDER.
// The command `highwater` has to reach the same cluster.
"use strict";
const { execSync } = require("node:child_process");
const { setTimeout: pause } = require("node:timers/promises");
const { Person, launch } = require("./browser");

const [address, folder] = process.argv.slice(2);
const api = require("./api")(address);
let orders = 1000;

function order() {
  const value = { order: ++orders, total: ((orders * 7919) % 20000) / 100, items: ["tea", "cups"], paid: true };
  return { key: `customer-${(orders * 37) % 500}`, value, headers: { source: "shop", ...(orders % 997 === 0 && { delay: "2h" }) } };
}

function failure({ order }) {
  if (order % 1801 === 0) return `customer ${(order * 37) % 500} has no billing address`;
  if (order % 3001 === 0) return `HTTP 502 from the tax service after ${order % 900} ms`;
  return order % 7001 === 0 && `order ${order}: the total does not match its items`;
}

async function work(group, worker, max, failureOf) {
  const { messages } = await api(`queues/orders/${group}/receive`, { max, worker: `${group}-${worker}` });
  const outcomes = messages.map(({ lease, value }) => ({ lease, reason: failureOf(value) || undefined }));
  const [fail, ack] = [true, false].map((hasFailed) => outcomes.filter(({ reason }) => Boolean(reason) === hasFailed));
  await api(`queues/orders/${group}/settle`, { ack, fail });
}

// The workers for invoices fall behind until two more start. Those for the stock stop.
async function play(second) {
  const length = Math.round(70 + 35 * Math.sin(second / 45) + 12 * Math.sin(second / 7) + second / 20);
  await api("topics/orders/batch", { messages: Array.from({ length }, order) });
  const invoices = Array.from({ length: second < 480 ? 2 : 4 }, (_, worker) => work("invoice", worker + 1, 35, failure));
  const others = ["e-mail", ...(second < 530 ? ["stock"] : [])].map((group) => work(group, 1, 1000, () => false));
  const statistics = api("groups/statistics/seek", { topic: "orders", to: `-${second < 400 ? 5 + (second >> 3) : 55 - ((second - 400) >> 3)}s` });
  await Promise.all([...invoices, ...others, statistics]);
}

(async () => {
  for (const name of ["orders", "payments", "signups"]) await api("topics", { name, partitions: 3 });
  execSync("highwater exchange bind amq.topic --topic orders --key 'order.placed'");
  execSync("highwater schedule set orders subscriptions renew --cron '0 6 1 * *'");
  for (let second = 0; second < 600; second++) await Promise.all([play(second), pause(1000)]);
  const browser = await launch();
  for (const [name, path, colorScheme, height, unfolded] of [
    ["overview", "", "light", 768],
    ["topic", "/topic?topic=orders", "light", 880],
    ["queue", "/queue?topic=orders&group=invoice", "light", 910],
    ["messages", "/messages?topic=orders", "dark", 800, "total"],
    ["dead-letters", "/dead-letters?topic=orders&group=invoice", "light", 1000, "attempts"],
  ]) {
    const { page } = await Person.at(browser, address, { colorScheme, viewport: { width: 1366, height } });
    await page.goto(`/console${path}`);
    if (unfolded) await page.locator("summary", { hasText: unfolded }).first().click();
    await page.screenshot({ path: `${folder}/${name}.png` });
  }
  await browser.close();
})();
