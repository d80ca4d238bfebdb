// The tasks of an operator on a queue of AMQP, one of SQS and one of Highwater's own. Each builds on the one before it.
"use strict";
const assert = require("node:assert/strict");
const { until } = require("./browser");
const { amqpQueue, connect, ownQueue, sns, sqsQueue } = require("./protocols");

// Waits until a worker gets a message, and checks that it is the right one.
async function receives(queue, body, worker) {
  let message;
  await until(`${queue.name} delivers ${body}`, async () => (message = await queue.take(worker)));
  assert.equal(message.body, body);
  return message;
}

const open = (person, { name }) => person.page.goto(`/console/queue?${new URLSearchParams({ name })}`);

const rowOf = (person, text) => person.page.getByRole("row").filter({ hasText: text });

function shows(person, text) {
  return until(`${person.page.url()} shows "${text}"`, async () => {
    if ((await person.text()).includes(text)) return true;
    await person.page.reload();
  });
}

module.exports = ({ address, amqpAddress, markup, shell }) => {
  const api = require("./api")(address);
  const [emails, thumbnails, invoices] = [markup("emails"), "thumbnails", "invoices"].map((name) => ({ name }));
  const all = [emails, thumbnails, invoices];
  const HUNG = markup("client");
  let client, hung;

  return {
    async "create a queue of each protocol"(person) {
      assert.ok(amqpAddress, "HIGHWATER_AMQP is not set");
      client = await connect(amqpAddress, "mailer");
      await client.channel.assertExchange("failed", "fanout");
      await client.channel.assertExchange("events", "topic");
      await api("topics", { name: "sales", partitions: 1, replicas: 2 });
      for (const [order, fields, answer] of [
        ["Create an AMQP queue", { name: "parked" }, "An AMQP queue in the virtual host /"],
        ["Create an AMQP queue", { name: emails.name, arguments: '{"x-dead-letter-exchange": "failed"}' }, "Created the queue"],
        ["Create an SQS queue", { name: "unreadable" }, "An SQS queue"],
        ["Create an SQS queue", { name: "thumbnails", visibility: "5", target: "unreadable", receives: "1" }, "is ready"],
        ["Create a queue", { topic: { choose: "sales" }, group: "invoices", lease: "5s" }, "Works on sales"],
      ]) {
        await person.page.goto("/console/queues");
        await person.act(order, fields);
        await person.sees(`Queue ${fields.name ?? fields.group}`, answer);
      }
      Object.assign(emails, amqpQueue(client.channel, emails.name));
      Object.assign(thumbnails, sqsQueue(address, "thumbnails"));
      Object.assign(invoices, ownQueue(address, "sales", "invoices"));
    },

    // They count as stuck after ten seconds and two leases, which pass during the next tasks.
    async "see which consumer holds a message"(person) {
      shell(`highwater queue set '${emails.name.replaceAll("'", "'\\''")}' --lease 5s`);
      for (const queue of all) await queue.send("held");
      hung = await connect(amqpAddress, HUNG);
      await hung.channel.prefetch(1);
      await new Promise((delivered) => hung.channel.consume(emails.name, delivered, { consumerTag: "hung-mailer" }));
      for (const queue of [thumbnails, invoices]) queue.held = await receives(queue, "held", "hung-clerk");
      for (const [queue, consumer] of [[emails, HUNG], [thumbnails, "All clients of SQS"], [invoices, "hung-clerk"]]) {
        await person.page.goto(`/console/queues?${new URLSearchParams({ search: queue.name })}`);
        await person.follow(queue.name);
        const row = person.page.locator("#consumers").getByRole("row").filter({ hasText: consumer });
        assert.equal(await row.locator("[data-label=Unacked]").innerText(), "1");
        assert.match(await row.innerText(), /127\.0\.0\.1:\d+/);
      }
    },

    async "edit bindings, and publish to an exchange"(person) {
      await open(person, { name: "parked" });
      await person.act("Add a binding", { source: "failed" });
      await person.sees("parked is bound to failed");
      await open(person, emails);
      await person.act("Add a binding", { source: "events", routing_key: "user.*" });
      await person.sees(`events / user.* queue ${emails.name}`, "durable true", 'x-dead-letter-exchange "failed"');
      await person.sees("Its dead letters go to the exchange 'failed', and wait in parked.");
      shell(await person.command());
      await person.checkAccessibility();
      await person.follow("events");
      await person.act("Publish a message", { body: "published", routing_key: "user.new", headers: '{"lang": "de"}' });
      await person.sees("Published to 1 queue");
      const publish = await person.command();
      await person.checkAccessibility();
      await person.send("Remove…");
      await person.sees("then gets no new messages from events with the key user.*");
      await person.send("Remove the binding");
      await person.sees("Nothing is bound to this exchange");
      await person.act("Add a binding", { destination: emails.name, routing_key: "user.#" });
      shell(publish);
      for (const _ of ["by the page", "by its command"]) await (await receives(emails, "published")).ack();
    },

    async "subscribe a queue, and publish to an SNS topic"(person) {
      await sns(address, "CreateTopic", { Name: "uploads" });
      await open(person, thumbnails);
      await person.sees("Its dead letters go to the queue 'unreadable' after 1 receive", "VisibilityTimeout 5", '"maxReceiveCount":1');
      await person.act("Subscribe to an SNS topic", { source: "uploads", arguments: '{"RawMessageDelivery": "true"}' });
      await person.sees("thumbnails is subscribed to uploads");
      await person.follow("uploads");
      await person.sees("SNS topic uploads", "Subscriptions");
      assert.doesNotMatch(await person.page.locator("main").innerText(), /Routing key|Bindings|x-sns/);
      await person.act("Publish a message", { body: "published", headers: '{"format": "png"}' });
      thumbnails.snsId = (await person.text()).match(/Published with the ID ([\w-]+)/)[1];
      await open(person, thumbnails);
      await person.send("Remove…");
      await person.send("Remove the subscription");
      await person.sees("Queue thumbnails", "It only gets the messages that are sent to its name");
    },

    async "keep a history"(person) {
      for (const queue of [emails, thumbnails]) {
        await open(person, queue);
        assert.ok(!(await person.text()).includes("Replay finished messages"));
        await person.act("Keep a history for replay", { keep: "7d" });
        await person.sees("Finished messages are kept for 7d", "Replay finished messages");
        shell(await person.command());
      }
    },

    async "find a message by its id"(person) {
      await person.send("Go", { text: "no-such-id" });
      await person.sees("Found 0 in", "The search is complete");
      await person.send("Go", { text: thumbnails.snsId });
      await person.sees("Found 1 in", "published", "thumbnails waits for a worker");
      for (const [number, queue] of all.entries()) {
        await person.send("Go", { text: await queue.send(`wanted-${number}`) });
        await person.sees("Found 1 in", `wanted-${number}`, `${queue.name} waits for a worker`);
      }
      await person.checkAccessibility();
      assert.match(shell(await person.command()), /invoices +ready/);
    },

    async "see what is stuck, and close its connection"(person) {
      await person.follow("Overview");
      await person.reloadsUntil(/Stuck .* 2 more of this kind/);
      await person.unfold("2 more of this kind");
      assert.match(await person.text(), /Stuck (.*127\.0\.0\.1:\d+.* holds 1 message and has settled none for.*){3}/);
      await person.sees(`${emails.name}: `, "thumbnails: ", "invoices on sales: hung-clerk at 127.0.0.1:");
      await person.follow(emails.name);
      await person.sees("A consumer needs attention", HUNG);
      await person.follow("Connections");
      await person.sees("mailer", `${HUNG.slice(0, 60)}…`);
      await person.checkAccessibility();
      await person.activate(rowOf(person, HUNG.slice(0, 60)).getByRole("button"));
      await person.sees(`(${HUNG}) is closed`);
      assert.ok(!hung.isClosed, "a preview changes nothing");
      await person.send("Close the connection");
      await person.sees("Closed the connection", "mailer");
      await until("the client is disconnected", () => hung.isClosed);
      assert.ok(!client.isClosed);
      await until("its message has returned", async () => (await client.channel.checkQueue(emails.name)).messageCount === 2);
      emails.held = await receives(emails, "held");
    },

    async "replay finished messages"(person) {
      await (await receives(thumbnails, "published")).ack();
      for (const [number, queue] of all.entries()) {
        await queue.held.ack();
        const first = await receives(queue, `wanted-${number}`);
        assert.ok(!first.isReplayed);
        await first.ack();
        await open(person, queue);
        await shows(person, "In progress 0");
        await person.act("Replay finished messages", { from: "-1h", condition: "value~wanted" });
        await person.sees("This is a preview", "not meet the condition");
        assert.equal(await queue.take(), undefined, "a preview changes nothing");
        const command = await person.command();
        await person.send("Replay 1 message");
        await person.sees("Replayed 1 message");
        const again = await receives(queue, `wanted-${number}`);
        assert.ok(again.isReplayed, `${queue.name} marks what it replays`);
        assert.match(shell(`${command.replace("wanted", "held")} --dry-run`), /1 message/);
        await again.ack();
        assert.equal(await queue.take(), undefined);
      }
    },

    async "redrive the dead letters of each protocol"(person) {
      for (const queue of all) {
        await queue.send("poison");
        await (await receives(queue, "poison")).reject();
      }
      await person.page.goto("/console/dead");
      await shows(person, "3 dead letters");
      await person.sees("parked AMQP dead-letter queue", "unreadable SQS dead-letter queue", "invoices sales 1");
      // From the queue in which it waits, or from the one in which it died.
      for (const [queue, links, ...texts] of [
        [thumbnails, ["unreadable"], "Dead letters of unreadable", "received too often", "in thumbnails"],
        [invoices, ["Dead letters", "invoices"], "Dead letters of invoices", "no such customer"],
        [emails, ["Queues", emails.name, "Its dead letters"], "rejected by a consumer", `in ${emails.name}, now in parked`],
      ]) {
        await person.follow(...links);
        await person.sees("poison", ...texts);
        if (queue === emails) await person.send("Redrive selected…", { selected: true });
        else await person.send("Redrive all…");
        await person.send("Redrive 1 message");
        await person.sees("Redrove 1 message", "There are no dead letters here");
        queue.held = await receives(queue, "poison");
      }
      emails.held.reject();
      await until("it is dead again", async () => (await client.channel.checkQueue("parked")).messageCount === 1);
    },

    async "delete a queue of each protocol"(person) {
      for (const queue of all) {
        await open(person, queue);
        await person.send("Delete…");
        await person.sees(`The queue ${queue.name} is deleted permanently`);
        await person.send("Delete the queue");
        await person.sees(`Deleted the queue ${queue.name}`);
        assert.equal(await person.page.getByRole("link", { name: queue.name, exact: true }).count(), 0);
      }
      await assert.rejects(thumbnails.send("late"), /QueueDoesNotExist/);
      client.channel.on("error", () => {});
      await assert.rejects(client.channel.checkQueue(emails.name), /NOT.FOUND/);
      await client.connection.close();
    },

    async "be warned before the dead letters of a dead-letter queue are lost"(person) {
      await open(person, { name: "parked" });
      await shows(person, "Dead 1");
      await person.sees("Waiting 0", "Show the dead letters");
      assert.doesNotMatch(await person.text(), /waits for a worker|not shrinking/i);
      await person.send("Purge…");
      await person.sees("can no longer be redriven: 1 dead letter now");
      assert.doesNotMatch(await person.text(), /dead letters remain/);
      await person.follow("Go back");
      await person.send("Delete…");
      assert.match(await person.page.locator("main").innerText(), /\b1 dead letter\b/);
    },
  };
};
