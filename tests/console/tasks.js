// The daily tasks of an operator, in Chromium, on three nodes of which one is killed: tasks.js HTTP OTHER_HTTP PID.
// HIGHWATER_BINARY, HIGHWATER_SERVER and HIGHWATER_AMQP name the program, and a node's addresses for gRPC and AMQP.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { Person, launch, until } = require("./browser");

const [address, otherAddress, victim] = process.argv.slice(2);
const markup = (name) => `"'></pre><img src=x onerror=alert(1)><script>alert('${name}')</script>`;
const GROUP = markup("group");
const QUEUE = `queues/orders/${encodeURIComponent(GROUP)}`;
const [api, otherApi] = [address, otherAddress].map(require("./api"));

// Runs a command line that the console has shown.
function shell(command) {
  const env = { ...process.env, HIGHWATER_USER: "admin", HIGHWATER_PASSWORD: "pencil" };
  return execFileSync("bash", ["-ec", `highwater() { "$HIGHWATER_BINARY" "$@"; }\n${command}`], { env }).toString();
}

const JOBS = "queues/jobs/print";
const CAUSES = [
  (number) => `order ${1000 + number} has no address`,
  (number) => `HTTP 502 after ${number}ms for request ${require("node:crypto").randomUUID()}`,
  (number) => `no mailbox user${number}@example.com`,
];

// Takes some messages of the queue "print" as a worker that polls, and settles them.
async function work(count, outcomes) {
  for (let left = count; left > 0; ) {
    const { messages } = await otherApi(`${JOBS}/receive`, { max: left, wait: "20s", worker: "printer-1" });
    await otherApi(`${JOBS}/settle`, outcomes(messages));
    left -= messages.length;
  }
}

async function fillTheCluster() {
  const order = (number) => ({ partition: 0, key: `customer-${number}`, value: { number } });
  await api("topics/orders/batch", { messages: [0, 1, 2, 3].map(order) });
  await api(`groups/${encodeURIComponent(GROUP)}/commit`, { topic: "orders", partition: 0, offset: 1 });
  const { messages } = await api(`${QUEUE}/receive`, { max: 3, wait: "20s", worker: markup("worker") });
  const reject = messages.map(({ lease }, index) => ({ lease, reason: index < 2 ? markup("reason") : "timeout" }));
  await api(`${QUEUE}/settle`, { reject });
}

const tasks = {
  async "see that all is well, and that a node dies"(person) {
    await api("topics", { name: "orders", partitions: 3, replicas: 3 });
    await person.page.goto("/");
    await person.page.getByText("All is well.").waitFor();
    await fillTheCluster();
    process.kill(Number(victim), "SIGKILL");
    await until("the open page shows it, and new leaders", async () => {
      const text = await person.text();
      return /1 of 3 nodes down 3 dead letters.*(Warning|Critical).*has no members/.test(text);
    });
    await person.sees(`${GROUP} on orders has 3 dead letters`, "Published per second");
    await person.checkAccessibility();
    await person.follow("Nodes");
    await until("the node is the only problem", async () => {
      await person.page.reload();
      return (await person.page.locator(".entries > li").count()) === 1;
    });
    await person.unfold("Its consequences");
    await person.sees("Critical Node 1", "does not answer", "of topic 'orders' has 2 of 3 replicas in sync");
    assert.match(shell("highwater cluster health || true"), /^critical +node 1 [^]*as a result/);
    await person.checkAccessibility();
    await person.send("Drain…");
    await person.send("Drain node 1");
    await person.sees("drained", "highwater cluster drain 1");
    await person.follow("Moves and repairs");
    await person.sees("Node 1 has", "and does not answer", "No partition is moving");
    await person.checkAccessibility();
    await person.send("Turn it off");
    await person.sees("The autopilot is off", "highwater cluster autopilot off");
    await person.send("Turn it on");
    await person.act("Move a partition…", { topic: "orders", to: "3, 2, 1" });
    await person.sees("highwater cluster move orders --partition 0 --to '3,2,1'");
  },

  async "create and change a topic"(person) {
    await person.follow("Topics");
    await person.act("Create a topic", { topic: markup("topic") });
    await person.sees("Invalid topic name");
    await person.follow("Topics");
    await person.act("Create a topic", { topic: "mails", replicas: "2", retention: "3d" });
    await person.sees("Topic mails", "Meaning retention.ms 3d changed", "max.compaction.lag.ms unlimited", "highwater topic create mails --replicas 2");
    await person.act("Change a setting", { value: "5d" });
    await person.send("Change the retention");
    await person.sees("retention.ms 5d changed");
    shell(await person.command());
    await person.checkAccessibility();
  },

  async "find a topic and a queue"(person) {
    await person.follow("Topics");
    await person.send("Find", { search: "ORD" });
    assert.deepEqual(await person.page.locator("td:first-child").allInnerTexts(), ["orders"]);
    await person.checkAccessibility();
    await otherApi(`${QUEUE}/receive`, { wait: "20s", worker: markup("worker") });
    await person.follow("Queues", GROUP);
    await person.sees(`with ${markup("worker")} for`);
    await person.act("Pause the queue", { reason: markup("pause") });
    await person.sees("Paused manually", markup("pause"));
    await person.checkAccessibility();
    await person.send("Resume");
    assert.equal((await api(QUEUE)).paused, null);
    await person.act("Limit one tenant", { tenant: markup("tenant"), rate: "5/m" });
    assert.deepEqual((await api(`${QUEUE}/limits`)).tenants, [{ tenant: markup("tenant"), rate: "5/m", concurrency: null }]);
    await person.checkAccessibility();
    await person.send("Remove");
    assert.deepEqual((await api(`${QUEUE}/limits`)).tenants, []);
  },

  async "set a schedule, pause it, and delete it"(person) {
    await person.follow("Schedules");
    const fields = { topic: "mails", name: "yearly", time_zone: "Europe/Berlin", value: markup("value") };
    await person.act("Set a schedule", { ...fields, cron: "0 0 30 2 *" });
    await person.sees("never occurs");
    await person.follow("Schedules");
    await person.act("Set a schedule", { ...fields, cron: "30 2 1 1 *" });
    await person.sees("Created yearly", markup("value"), "-01-01T02:30:00+01:00", "No runs yet");
    shell(await person.command());
    await person.checkAccessibility();
    await person.act("Change the schedule", { cron: "45 2 1 1 *" });
    await person.sees("Replaced yearly", `Value: ${markup("value")}`, "-01-01T02:45:00+01:00");
    await person.follow("Schedules");
    await person.act("Set a schedule", { ...fields, cron: "@daily" });
    await person.sees("yearly exists already");
    await person.follow("Go back");
    await person.send("Pause");
    await person.sees("The schedule is paused");
    await person.follow("Schedules");
    await person.checkAccessibility();
    await person.follow("yearly");
    await person.send("Delete…");
    await person.send("Delete the schedule");
    await person.sees("There are no schedules yet");
  },

  async "test a webhook, and delete it"(person) {
    const statuses = [503, 200];
    const receiver = require("node:http").createServer((_, answer) => {
      answer.writeHead(statuses.shift(), { connection: "close" }).end(markup("receiver"));
    });
    await new Promise((listening) => receiver.listen(0, "127.0.0.1", listening).unref());
    const url = `http://127.0.0.1:${receiver.address().port}/orders`;
    shell(`highwater webhook create shop --topic orders --url ${url} --from end`);
    await person.follow("Webhooks");
    await person.checkAccessibility();
    await person.follow("shop");
    await person.sees(url, "No calls yet");
    await person.send("Send a test call");
    await person.sees("The test call failed", markup("receiver"));
    await person.follow("Webhooks", "shop");
    await person.send("Send a test call");
    await person.sees("The test call succeeded", "delivered HTTP 200", "failed HTTP 503", markup("receiver"));
    await person.checkAccessibility();
    await person.send("Delete…");
    await person.send("Delete the webhook");
    await person.sees("There are no webhooks yet");
    shell("highwater queue delete orders --group shop --yes");
  },

  async "find out where a routing key goes"(person) {
    const [name, vhost] = [markup("exchange"), "shop"];
    const binding = { vhost, source: name, destination: name, destination_type: "queue", routing_key: "eu.#" };
    const definitions = {
      vhosts: [{ name: vhost }],
      exchanges: [{ vhost, name, type: "topic" }],
      queues: [{ vhost, name, arguments: { note: name } }],
      bindings: [binding],
    };
    shell(`highwater amqp import - <<'END'\n${JSON.stringify(definitions)}\nEND`);
    await person.follow("AMQP");
    await person.sees(`${name} shop 0 0 0 memory of node`);
    await person.checkAccessibility();
    await person.follow("Bindings", name);
    await person.send("Show the route", { key: "us.paid" });
    await person.sees("would reach no queue");
    await person.send("Show the route", { key: "eu.paid" });
    await person.sees(`Queue Topic ${name} memory of node`);
    await person.checkAccessibility();
    shell("highwater vhost delete shop --yes");
  },

  async "see who is behind, and move the group"(person) {
    await person.follow("Groups");
    await person.sees(`${GROUP} 3 0 orders`);
    await person.follow(GROUP);
    await person.sees("Lag in messages 3", "Lag in time", "Now 3 1 min ago");
    await person.checkAccessibility();
    await person.act("Move the group…", { to: "-1h" });
    await person.sees("reads 1 message again, and skips 0");
    assert.equal((await api("groups")).groups[0].lag_records.orders, 3, "a preview changes nothing");
    await person.checkAccessibility();
    await person.send("Move the group");
    await person.sees("Lag in messages 4");
    shell(await person.command());
  },

  async "send, look at and export messages"(person) {
    await person.follow("orders", "Messages");
    const value = { text: markup("value") };
    const fields = { key: `=1+1${markup("key")}`, value: JSON.stringify(value), headers: `<script>=${markup("header")}` };
    await person.act("Send a message", fields);
    shell(await person.command());
    await person.send("Show", { search: "alert('header')", from: "start" });
    await person.unfold("text");
    await person.sees("Found 2 in 6 messages", fields.key, `"text": ${JSON.stringify(value.text)}`, markup("header"));
    const time = await person.page.locator("time").first().evaluate((it) => [it.dateTime, it.title, it.textContent]);
    assert.ok(time[1].endsWith(`${time[0].slice(11, 19)} UTC`));
    assert.ok(time[2].endsWith(new Date(Date.parse(time[0]) + 9 * 3600e3).toISOString().slice(11, 19)), "in Tokyo");
    await person.checkAccessibility();
    const exported = (await person.download("Export JSON")).trim().split("\n");
    assert.deepEqual(exported.map((line) => JSON.parse(line).value), [value, value]);
    assert.match(await person.download("Export CSV"), /,"'=1\+1/);
    assert.equal(shell(await person.command()).trim().split("\n").length, 2);
  },

  async "learn why messages died, and redrive them"(person) {
    await person.follow("Dead letters", GROUP);
    await person.unfold("1 attempt");
    await person.sees(`${markup("reason")} 2`, "timeout 1", markup("worker"));
    await person.checkAccessibility();
    await person.follow(markup("reason"));
    await person.send("Redrive all that match…");
    await person.send("Redrive 2 messages");
    await person.sees("Redrove 2 messages");
    shell(await person.command());
    assert.equal((await api(QUEUE)).dead, 1);
  },

  async "drop a dead letter on a phone without JavaScript"(_, browser) {
    const person = await Person.at(browser, otherAddress, { javaScriptEnabled: false, viewport: { width: 390, height: 800 } });
    await person.page.goto("/");
    await person.page.getByRole("button", { name: "Menu" }).press("Enter");
    await person.follow("Queues", "1 dead letter", GROUP);
    await person.sees(" UTC");
    await person.send("Drop selected…", { selected: true });
    await person.send("Drop 1 message");
    await person.sees("There are no dead letters here", "--partition 0 --offset 2 --yes");
    await person.page.close();
  },

  async "create a queue, and see that it has no workers"(person) {
    await api("topics", { name: "jobs", partitions: 2, replicas: 2 });
    const later = (delay, partition) => ({ partition, value: `in ${delay}`, headers: { delay } });
    const job = (_, number) => ({ partition: number % 2, value: { number } });
    await api("topics/jobs/batch", { messages: [later("3h", 0), later("2h", 1), later("4h", 1), ...Array.from({ length: 60 }, job)] });
    const fields = { topic: { choose: "jobs" }, group: "print", "max-attempts": "3" };
    await person.follow("Queues");
    await person.act("Create a queue", fields);
    await person.sees("Created the queue", "--group print --max-attempts 3 --from start");
    await person.follow("Queues");
    await person.act("Create a queue", fields);
    await person.sees("has a queue print already");
    await person.follow("Overview");
    await person.reloadsUntil(/print on jobs has no workers for 60 waiting messages/);
    await person.follow("Queues");
    assert.match(await person.text(), /print no workers 60 \d[\w ]*s 0 0 3 0/);
    await person.checkAccessibility();
  },

  async "configure a queue"(person) {
    await person.follow("print");
    await person.act("Change the settings", { lease: "soon" });
    await person.sees("The setting lease is invalid");
    await person.follow("Queues", "print");
    await person.act("Change the settings", { lease: "5m", backoff: { choose: "fixed" }, breaker: "off" });
    await person.sees("Meaning lease 5m changed", "max-attempts 3 changed", "backoff fixed:1s changed", "breaker off changed");
    assert.equal(await person.command(), "highwater queue set jobs --group print --lease 5m --backoff fixed:1s --breaker off");
    shell(await person.command());
  },

  async "see a backlog drain"(person) {
    await until("the chart has the whole backlog", async () => {
      await person.page.reload();
      return (await person.page.locator("figure", { hasText: "Backlog" }).locator("polyline").count()) > 0;
    });
    await work(30, (messages) => ({
      reject: messages.map(({ lease, value: { number } }) => ({ lease, reason: CAUSES[number % 3](number) })),
    }));
    await person.reloadsUntil(/Waiting 30 Oldest [\w ]+ Workers 1 In progress 0 Delayed 3 Dead 30.*Backlog Drained in about \d/);
  },

  async "run and cancel delayed messages"(person) {
    const delayed = () => person.page.locator("#delayed summary").allInnerTexts();
    assert.deepEqual(await delayed(), ["in 2h", "in 3h", "in 4h"]);
    await person.send("Run now");
    await person.sees("Message 1 / 0 is due now", "--partition 1 --offset 0 --at now");
    await person.reloadsUntil(/Waiting 31 Oldest [\w ]+ Workers \d In progress 0 Delayed 2/);
    await person.activate(person.page.locator("#delayed").getByRole("button", { name: "Cancel…" }));
    await person.sees("in 3h");
    await person.send("Cancel the message");
    assert.deepEqual(await delayed(), ["in 4h"]);
  },

  async "go from a message to its state in every queue"(person) {
    shell("highwater queue set jobs --group archive");
    await person.follow("jobs", "Messages");
    // On a slow machine, a search stops after one page of messages. The oldest ones are on the first page from the start.
    await person.send("Show", { search: "in 3h", from: "start" });
    await person.follow("0 / 0");
    await person.reloadsUntil(/archive delayed until .* print cancelled/);
    await person.checkAccessibility();
    await person.send("Run now");
    await person.reloadsUntil(/archive waits for a worker/);
    assert.match(shell(await person.command()), /archive +ready/);
  },

  async "group, search and export dead letters"(person) {
    await person.follow("Dead letters", "print");
    const patterns = ["HTTP 502 after * for request *", "no mailbox *", "order * has no address"];
    assert.deepEqual((await person.page.getByLabel("Reasons", { exact: true }).getByRole("link").allInnerTexts()).sort(), patterns);
    const exported = (await person.download("Export JSON")).trim().split("\n").map((line) => JSON.parse(line));
    assert.equal(exported.length, 30);
    const orders = exported.filter(({ message }) => message.value.number % 3 === 0);
    assert.ok(orders.every(({ attempts, message }) => attempts[0].reason === CAUSES[0](message.value.number)));
    await person.follow(patterns[2]);
    assert.equal((await person.download("Export CSV")).match(/has no address/g).length, orders.length);
    await person.send("Drop all that match…");
    assert.match(shell((await person.command()).replace(" --yes", "")), new RegExp(`would drop ${orders.length} messages`));
    await person.send(`Drop ${orders.length} messages`);
    const { number } = exported.find(({ message }) => message.value.number % 3 === 2).message.value;
    await person.send("Search", { search: `"number":${number}}` });
    await person.sees(`Found 1 in ${30 - orders.length} dead letters`, `user${number}@example.com`);
    await person.send("Redrive selected…");
    await person.send("Redrive 1 message");
    assert.equal((await api(JOBS)).dead, 29 - orders.length);
  },

  async "purge and delete a queue, and delete a group"(person) {
    await person.follow("Queues", "print");
    const { dead } = await api(JOBS);
    await person.send("Purge…");
    await person.sees("33 messages now");
    assert.equal((await api(JOBS)).waiting, 33, "a preview changes nothing");
    await person.send("Purge the queue");
    await person.sees("Purged 33 messages", "Waiting 0", `Delayed 0 Dead ${dead}`);
    shell(await person.command());
    assert.equal((await api("queues/jobs/archive")).waiting, 63);
    await person.send("Delete…");
    await person.send("Delete the queue");
    await person.sees("Deleted the queue print of jobs", "highwater queue delete jobs --group print --yes");
    assert.deepEqual((await api("queues")).queues.map(({ group }) => group), ["archive", GROUP]);
    await person.follow("Groups", GROUP);
    await person.send("Delete…");
    await person.send("Delete the group");
    await person.sees("There are no consumer groups yet");
  },

  async "find escaped text, and download bytes"(person) {
    shell(String.raw`highwater produce jobs '{"name": "Anna M\u00fcller"}'`);
    const bytes = Buffer.from("\x89PNG\r\n\x1a\n\0\0\0\rIHDR", "latin1");
    await api("topics/jobs/batch", { messages: [{ value_base64: bytes.toString("base64") }] });
    await person.page.goto("/console/messages?topic=jobs");
    await person.send("Show", { search: "MÜLLER" });
    await person.sees("Found 1 in", '{"name": "Anna Müller"}');
    assert.equal(shell(await person.command()).trim().split("\n").length, 1);
    await person.send("Show", { search: "ihdr" });
    await person.unfold("89 50");
    await person.sees("49 48 44 52 .PNG........IHDR");
    assert.deepEqual(await person.download("Download", null), bytes);
  },

  ...require("./queues")({ address: otherAddress, amqpAddress: process.env.HIGHWATER_AMQP, markup, shell }),
  ...require("./routes")({ address: otherAddress, markup, shell }),
  ...require("./searches")({ address: otherAddress, shell }),

  async "manage users, tokens and permissions"(person) {
    await person.follow("Users");
    await person.act("Create a user", { user: "admin", password: "pencil", admin: true });
    await person.checkAccessibility();
    await person.send("Log in", { user: "admin", password: "pencil" });
    await person.act("Create a user", { user: "<script>", password: "paper" });
    await person.checkAccessibility();
    await person.follow("Tokens");
    await person.act("Create a token", { name: "deploy", user: { choose: "admin" }, expires: "90d" });
    const headers = { authorization: `Bearer ${await person.page.locator("#secret code").textContent()}` };
    const isLetIn = async () => (await fetch(`http://${address}/v1/topics`, { headers })).ok;
    await until("the token is valid", isLetIn);
    assert.ok((await person.page.context().cookies()).every(({ name }) => name !== "highwater_notice"));
    await person.follow("Continue");
    await person.sees("deploy admin");
    await person.checkAccessibility();
    await person.send("Delete…");
    await person.send("Delete the token");
    await until("the token is refused", async () => !(await isLetIn()));
    await person.follow("Permissions");
    await person.act("Add a rule", { user: "<script>", name: "ord*" });
    await person.sees("<script> may read topic ord*");
    shell(await person.command());
    await person.checkAccessibility();
    await person.page.goto(`http://${otherAddress}/console/audit`);
    await person.page.getByText("user:<script>").waitFor();
    await person.checkAccessibility();
    await person.send("Log out admin");
    await person.send("Log in", { user: "<script>", password: "paper" });
    await person.follow("Topics");
    assert.deepEqual(await person.page.locator("td:first-child").allInnerTexts(), ["orders"]);
    await person.send("Go", { text: "s" });
    assert.deepEqual(await person.page.locator("td:first-child").allInnerTexts(), ["orders"]);
    await person.follow("orders");
    await person.sees("No queue or consumer group reads it");
    await person.page.goto(`/console/topic?topic=${encodeURIComponent(markup("topic"))}`);
    await person.sees("Permission denied", markup("topic"));
  },
};

(async () => {
  const browser = await launch();
  try {
    const person = await Person.at(browser, address, { timezoneId: "Asia/Tokyo" });
    for (const [name, task] of Object.entries(tasks)) {
      console.log(name);
      await task(person, browser).catch(async (error) => {
        console.log(await person.text());
        throw error;
      });
    }
    console.log("all tasks done");
  } finally {
    await browser.close();
  }
})();
