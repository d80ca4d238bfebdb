// A consumer whose user loses its rule while its node is frozen: frozen.cjs ADDRESS QUEUE.
// It prints "attached", then the body of each message, and ends with its connection.
"use strict";

const rhea = require("rhea");

const [host, port] = process.argv[2].split(":");
const login = { username: "worker", password: "a long password" };
const connection = rhea.create_container().connect({ host, port, reconnect: false, ...login });
const receiver = connection.open_receiver({ source: `/queues/${process.argv[3]}`, snd_settle_mode: 1 });
receiver.on("receiver_open", () => console.log("attached"));
receiver.on("message", ({ message }) => console.log(String(message.body.content ?? message.body)));
for (const event of ["connection_close", "disconnected"]) connection.on(event, () => process.exit(0));
