// Receivers that repeat a drain get more messages from a distant leader than they have credit for. The surplus goes back to
// the queue, and the order has to stay. tests/clients/amqp10_clients.rs starts the nodes, and delays their links.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const rhea = require("rhea");

const REPEAT_MS = 30;
// The time that the fourth message takes. One of them ends after the surplus has gone back, while a later message is on its way.
const WORK_MS = [130, 190, 250];

async function receiveInOrder(sending, receiving, queue, workMs) {
  const numbers = [...Array(20).keys()];
  const sender = sending.open_sender(queue);
  await once(sender, "sendable");
  const last = numbers.map((body) => sender.send({ body })).at(-1);
  while (!last.remote_settled) await once(sender, "settled");

  const receiver = receiving.open_receiver({ source: queue, credit_window: 0 });
  await once(receiver, "receiver_open");
  const bodies = [];
  receiver.on("message", ({ message }) => bodies.push(message.body));
  let wanted = 0;
  // rhea forgets its credit when it gets the answer to an earlier drain.
  receiver.on("receiver_drained", () => {
    assert.ok(bodies.length >= 3, `a drain of ${queue} has ended after ${bodies.length} messages`);
    receiver.add_credit(wanted - bodies.length);
  });
  const take = async (count) => {
    wanted += count;
    receiver.add_credit(count);
    while (bodies.length < wanted) await once(receiver, "message");
  };
  const repeating = setInterval(() => receiver.drain_credit(), REPEAT_MS);
  await take(3);
  clearInterval(repeating);
  receiver.drain = false;
  await take(1);
  await sleep(workMs);
  await take(4);
  assert.deepEqual(bodies, numbers.slice(0, 8));
}

test("no message overtakes a surplus that goes back", async (context) => {
  const connections = process.env.AMQP_SERVERS.split(",").map((server) => {
    const [host, port] = server.split(":");
    const login = { username: "guest", password: "guest" };
    const connection = rhea.create_container().connect({ host, port, reconnect: false, ...login });
    context.after(() => connection.close());
    return connection;
  });
  const queues = connections.flatMap((sending, one) =>
    connections.flatMap((receiving, other) =>
      WORK_MS.map((workMs) => receiveInOrder(sending, receiving, `surplus-${one}-${other}-${workMs}`, workMs)),
    ),
  );
  await Promise.all(queues);
});
