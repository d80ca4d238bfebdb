// rhea against the nodes that tests/clients/amqp10_clients.rs starts. The sender and the receiver use different nodes.
"use strict";

const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { once } = require("node:events");
const { after, test } = require("node:test");
const rhea = require("rhea");

const servers = process.env.AMQP_SERVERS.split(",");
const connections = [];
after(() => {
  for (const connection of connections) connection.close();
});

function connect(node, options = {}) {
  const [host, port] = servers[(node - 1) % servers.length].split(":");
  const login = { username: "guest", password: "guest" };
  connections.push(rhea.create_container().connect({ host, port, reconnect: false, ...login, ...options }));
  return connections.at(-1);
}

/** Sends a message or its encoding, and returns the name of its outcome. */
async function send(address, message) {
  const sender = connect(1).open_sender(address);
  await once(sender, "sendable");
  sender.send(message, undefined, Buffer.isBuffer(message) ? 0 : undefined);
  return Promise.race(["accepted", "released", "rejected"].map((name) => once(sender, name).then(() => name)));
}

async function receiverOf(address, options) {
  const receiver = connect(2, options).open_receiver({ source: address, credit_window: 0, autoaccept: false });
  await once(receiver, "receiver_open");
  return receiver;
}

async function next(receiver) {
  receiver.add_credit(1);
  const [context] = await once(receiver, "message");
  return context;
}

test("a message arrives with its types, in many small frames", async () => {
  const message = {
    message_id: 7,
    subject: "order",
    creation_time: new Date(1_234),
    application_properties: { count: 3, isPaid: true, note: "Grüße" },
    body: { lines: [1, "two", null], photo: randomBytes(1 << 20) },
  };
  assert.equal(await send("types", message), "accepted");
  const received = (await next(await receiverOf("types", { max_frame_size: 4_096 }))).message;
  for (const [name, value] of Object.entries(message)) {
    assert.deepEqual(received[name], value);
  }
});

test("only a failed delivery counts, and annotations stay", async () => {
  await send("outcomes", { body: "job" });
  const receiver = await receiverOf("outcomes");
  (await next(receiver)).delivery.release();
  const second = await next(receiver);
  assert.equal(second.message.delivery_count ?? 0, 0);
  second.delivery.modified({ delivery_failed: true, message_annotations: { "x-opt-reason": "busy" } });
  const third = await next(receiver);
  assert.equal(third.message.delivery_count, 1);
  assert.equal(third.message.message_annotations["x-opt-reason"], "busy");
  third.delivery.reject();
  assert.equal((await next(await receiverOf("DLQ"))).message.body, "job");
});

test("a drain delivers what has been confirmed, and uses up the rest of the credit", async () => {
  const receiver = await receiverOf("drained");
  await send("drained", { body: "only" });
  const bodies = [];
  receiver.on("message", (context) => bodies.push(context.message.body));
  receiver.add_credit(5);
  receiver.drain_credit();
  await once(receiver, "receiver_drained");
  assert.deepEqual(bodies, ["only"]);
});

test("a message without a route is released, and a malformed one is rejected", async () => {
  assert.equal(await send("/exchanges/amq.direct/nobody", { body: "lost" }), "released");
  assert.equal(await send("malformed", Buffer.from([0x00, 0x53, 0x77, 0xa1, 0x09, 0x61])), "rejected");
});

test("the addresses of RabbitMQ make no queue", async () => {
  const [context] = await once(connect(1).open_receiver("/queues/missing"), "receiver_error");
  assert.equal(context.receiver.error.condition, "amqp:not-found");
});

for (const [how, leave] of Object.entries({
  detaches: (receiver) => receiver.close(),
  closes: (receiver) => receiver.connection.close(),
  vanishes: (receiver) => receiver.connection.socket.destroy(),
})) {
  test(`a group keeps its order when its consumer ${how} and another one waits`, async () => {
    const queue = `group-${how}`;
    const numbers = [0, 1, 2, 3, 4, 5];
    for (const body of numbers) await send(queue, { body, group_id: "anna" });
    await send(queue, { body: "without a group" });
    const first = await receiverOf(queue);
    await next(first);
    await next(first);
    const second = await receiverOf(queue);
    // The rest of the group has been passed over by then, and waits for the first consumer.
    assert.equal((await next(second)).message.body, "without a group");
    const bodies = [];
    second.on("message", ({ message }) => bodies.push(message.body));
    second.add_credit(numbers.length);
    leave(first);
    while (bodies.length < numbers.length) await once(second, "message");
    assert.deepEqual(bodies, numbers);
  });
}

test("a group stays with its consumer although another one with another selector could take it", async () => {
  const queue = "group-selectors";
  const numbers = [0, 1, 2, 3];
  for (const body of numbers) await send(queue, { body, group_id: "anna", application_properties: { number: body } });
  await send(queue, { body: "not selected", group_id: "anna" });
  const source = { address: queue, filter: rhea.filter.selector("number >= 0") };
  const selecting = connect(3).open_receiver({ source, credit_window: 0, autoaccept: false });
  await once(selecting, "receiver_open");
  const bodies = [(await next(selecting)).message.body];
  assert.equal((await next(await receiverOf(queue))).message.body, "not selected");
  while (bodies.length < numbers.length) bodies.push((await next(selecting)).message.body);
  assert.deepEqual(bodies, numbers);
});

test("a message that returns goes before the later ones that wait for the consumer of its group", async () => {
  const queue = "group-late";
  const grouped = (body, application_properties) => send(queue, { body, group_id: "anna", application_properties });
  await grouped(0, { isMain: true });
  await grouped(1, { isMain: false });
  await grouped(2, { isMain: true });
  await send(queue, { body: "without a group", application_properties: { isMain: true } });
  const selecting = async (selector) => {
    const source = { address: queue, filter: rhea.filter.selector(selector) };
    const receiver = connect(2).open_receiver({ source, credit_window: 0, autoaccept: false });
    await once(receiver, "receiver_open");
    return receiver;
  };
  // Two consumers have messages of the group, as they can after a change of leader.
  const leaving = await selecting("NOT isMain");
  assert.equal((await next(leaving)).message.body, 1);
  const staying = await receiverOf(queue);
  assert.equal((await next(staying)).message.body, 0);
  const other = await receiverOf(queue);
  assert.equal((await next(other)).message.body, "without a group");
  leaving.close();
  await once(leaving, "receiver_close");
  await send(queue, { body: "another one" });
  assert.equal((await next(other)).message.body, "another one");
  assert.deepEqual([(await next(staying)).message.body, (await next(staying)).message.body], [1, 2]);
});
