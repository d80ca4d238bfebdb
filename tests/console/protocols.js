// A queue of each protocol, as its own clients use it. A worker's `take` returns what is there, or nothing.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { text } = require("node:stream/consumers");
const amqplib = require("amqplib");

// Like the clients of real workers, and unlike fetch, it keeps an idle connection for longer than a few seconds.
const agent = new http.Agent({ keepAlive: true });

async function post(url, headers, body) {
  const answer = await new Promise((answered, failed) => {
    http.request(url, { method: "POST", agent, headers }, answered).on("error", failed).end(body);
  });
  const said = await text(answer);
  assert.ok(answer.statusCode < 300, `${url} ${body}: ${said}`);
  return said;
}

function sns(address, Action, fields) {
  const form = new URLSearchParams({ Action, Version: "2010-03-31", ...fields });
  return post(`http://${address}/`, { "content-type": "application/x-www-form-urlencoded" }, `${form}`);
}

async function sqs(address, action, fields) {
  const headers = { "content-type": "application/x-amz-json-1.0", "x-amz-target": `AmazonSQS.${action}` };
  return JSON.parse((await post(`http://${address}/`, headers, JSON.stringify(fields))) || "{}");
}

// The connection does not keep the program running after a failure, and `isClosed` says when the server has closed it.
async function connect(address, name) {
  const connection = await amqplib.connect(`amqp://${address}`, { clientProperties: { connection_name: name } });
  const client = { connection, channel: await connection.createConfirmChannel(), isClosed: false };
  connection.on("error", () => {}).on("close", () => (client.isClosed = true));
  connection.connection.stream.unref();
  return client;
}

function amqpQueue(channel, name) {
  return {
    async send(body) {
      channel.sendToQueue(name, Buffer.from(body), { persistent: true, messageId: `id-of-${body}` });
      await channel.waitForConfirms();
      return `id-of-${body}`;
    },
    async take() {
      const message = await channel.get(name);
      if (!message) return;
      const isReplayed = "highwater-replayed" in (message.properties.headers ?? {});
      return { body: `${message.content}`, isReplayed, ack: () => channel.ack(message), reject: () => channel.reject(message, false) };
    },
  };
}

// Its redrive policy has to allow one receive.
function sqsQueue(address, name) {
  const call = (action, fields) => sqs(address, action, { QueueUrl: `http://${address}/123456789012/${name}`, ...fields });
  const receive = async () => (await call("ReceiveMessage", { VisibilityTimeout: 300, MessageAttributeNames: ["All"] })).Messages?.[0];
  return {
    send: async (MessageBody) => (await call("SendMessage", { MessageBody })).MessageId,
    async take() {
      const { Body: body, ReceiptHandle, MessageAttributes = {} } = (await receive()) ?? {};
      if (!body) return;
      const reject = async () => {
        await call("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
        assert.equal(await receive(), undefined);
      };
      return { body, isReplayed: "highwater-replayed" in MessageAttributes, ack: () => call("DeleteMessage", { ReceiptHandle }), reject };
    },
  };
}

function ownQueue(address, topic, group) {
  const api = async (path, fields) =>
    JSON.parse(await post(`http://${address}/v1/${path}`, { "content-type": "application/json" }, JSON.stringify(fields)));
  const call = (action, fields) => api(`queues/${topic}/${group}/${action}`, fields);
  return {
    async send(value) {
      await api(`topics/${topic}/batch`, { messages: [{ value, headers: { "message-id": `id-of-${value}` } }] });
      return `id-of-${value}`;
    },
    async take(worker = "worker-1") {
      const [message] = (await call("receive", { max: 1, worker })).messages;
      if (!message) return;
      const settle = (outcome, more) => () => call("settle", { [outcome]: [{ lease: message.lease, ...more }] });
      await settle("extend", { for: "5m" })();
      const isReplayed = JSON.stringify(message.headers ?? {}).includes("highwater-replayed");
      return { body: message.value, isReplayed, ack: settle("ack"), reject: settle("reject", { reason: "no such customer" }) };
    },
  };
}

module.exports = { amqpQueue, connect, ownQueue, sns, sqsQueue };
