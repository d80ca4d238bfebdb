// rhea as the publishers and the consumer of a durable queue in a chaos run: chaos.cjs QUEUE.
// It reads and prints the same lines as ../amqp_clients/chaos.py.
"use strict";

const { once } = require("node:events");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const rhea = require("rhea");

const ADDRESS = `/queues/${process.argv[2]}`;
// Each has one message in flight.
const PUBLISHERS = 3;
const PAUSE_MS = 100;
// The consumer always has this many unsettled messages, so that every fault meets some.
const HELD = 5;
// After this many messages, a client moves to another node.
const STAY = 100;
const SILENCE_MS = 6_000;

const unacked = new Set();
const acked = new Set();
let addresses = [];
let nextNumber = 0;
let isEnding = false;
let publishers = PUBLISHERS;

function say(step, fields) {
  console.log(JSON.stringify({ [step]: fields }));
}

/** Publishes each number once, whatever becomes of it. Returns true after the last one. */
async function publish(connection, signal) {
  const sender = connection.open_sender(ADDRESS);
  await once(sender, "sendable", { signal });
  for (let count = 0; count < STAY; count++) {
    const isLast = isEnding;
    const number = nextNumber++;
    sender.send({ durable: true, body: String(number) });
    await once(sender, "accepted", { signal });
    say("confirmed", { number });
    if (!acked.has(number)) unacked.add(number);
    if (isLast) return true;
    await sleep(PAUSE_MS, undefined, { signal });
  }
  return false;
}

/** Receives messages, and accepts each one a few messages later. Returns true when none is left to wait for. */
async function consume(connection, signal) {
  const held = [];
  let count = 0;
  const receiver = connection.open_receiver({ source: ADDRESS, credit_window: 4 * HELD, autoaccept: false });
  receiver.on("message", ({ message, delivery }) => {
    if (signal.aborted) return;
    const number = Number(message.body);
    say("delivered", { number, is_redelivered: !message.first_acquirer });
    held.push({ number, delivery });
    count++;
  });
  while (count < STAY) {
    await sleep(PAUSE_MS / 10, undefined, { signal });
    while (held.length > (isEnding ? 0 : HELD)) {
      const { number, delivery } = held.shift();
      acked.add(number);
      unacked.delete(number);
      say("acked", { number });
      delivery.accept();
    }
    if (publishers === 0 && unacked.size === 0) return true;
  }
  return false;
}

/** Works on one random node after the other, until the work is done. */
async function keepConnected(work) {
  for (let isDone = false; !isDone; ) {
    const [host, port] = addresses[Math.floor(Math.random() * addresses.length)].split(":");
    const options = { host, port, username: "guest", password: "guest", reconnect: false, idle_time_out: SILENCE_MS / 2 };
    const container = rhea.create_container();
    const connection = container.connect(options);
    const failure = new AbortController();
    for (const event of ["disconnected", "error", "connection_close", "sender_close", "receiver_close", "rejected", "released"]) {
      container.on(event, (cause) => failure.abort(`${event}: ${cause.error ?? ""}`));
    }
    const opening = setTimeout(() => failure.abort("no answer"), SILENCE_MS / 2);
    connection.once("connection_open", () => clearTimeout(opening));
    try {
      isDone = await work(connection, failure.signal);
    } catch (error) {
      console.error(`${new Date().toISOString()} ${work.name} at ${host}:${port}: ${error.cause ?? error}`);
    }
    failure.abort();
    connection.close();
    await sleep(PAUSE_MS);
  }
}

async function main() {
  const lines = readline.createInterface({ input: process.stdin });
  lines.on("line", (line) => {
    addresses = line.split(",");
  });
  lines.on("close", () => {
    isEnding = true;
    // With a limit, because the input also ends when the harness is killed.
    setTimeout(() => process.exit(), 120_000);
  });
  await once(lines, "line");
  for (let count = 0; count < PUBLISHERS; count++) {
    keepConnected(publish).then(() => publishers--);
  }
  await keepConnected(consume);
  process.exit();
}

main();
