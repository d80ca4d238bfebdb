// Amazon's SDK for JavaScript, which verifies the MD5 of every body, against two nodes: node javascript.cjs URL URL

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { test } = require("node:test");
const { SQS, QueueDoesNotExist, ReceiptHandleIsInvalid, TooManyEntriesInBatchRequest } = require("@aws-sdk/client-sqs");

const credentials = { accessKeyId: "test", secretAccessKey: "test" };
const [here, there] = process.argv
  .slice(2)
  .map((endpoint) => new SQS({ endpoint, credentials, region: "us-east-1", maxAttempts: 1 }));

const create = async (suffix = "", Attributes = {}) =>
  (await here.createQueue({ QueueName: randomUUID() + suffix, Attributes })).QueueUrl;
const numbered = (entries) => entries.map((entry, number) => ({ Id: `${number}`, ...entry }));

async function receive(QueueUrl, more = {}) {
  const all = { MaxNumberOfMessages: 10, MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  return (await there.receiveMessage({ QueueUrl, ...all, ...more })).Messages;
}

test("a long poll gets a message with its attributes, and gets it again when it is given back", async () => {
  const QueueUrl = await create();
  const poll = receive(QueueUrl, { WaitTimeSeconds: 20 });
  const MessageBody = '{"wave":"🌊 <&>"}\r\n';
  const MessageAttributes = {
    count: { DataType: "Number", StringValue: "3" },
    bytes: { DataType: "Binary", BinaryValue: Uint8Array.of(0, 255) },
  };
  const { MessageId } = await here.sendMessage({ QueueUrl, MessageBody, MessageAttributes });
  const [first] = await poll;
  assert.deepEqual([first.MessageId, first.Body, first.MessageAttributes], [MessageId, MessageBody, MessageAttributes]);
  assert.equal(await receive(QueueUrl), undefined);
  await here.changeMessageVisibility({ QueueUrl, ReceiptHandle: first.ReceiptHandle, VisibilityTimeout: 0 });
  const [second] = await receive(QueueUrl, { VisibilityTimeout: 0 });
  assert.equal(second.Attributes.ApproximateReceiveCount, "2");
  await here.deleteMessage({ QueueUrl, ReceiptHandle: second.ReceiptHandle });
  assert.equal(await receive(QueueUrl), undefined);
});

test("competing workers get each message of a FIFO queue once, and each group in order", async () => {
  const QueueUrl = await create(".fifo", { FifoQueue: "true", ContentBasedDeduplication: "true" });
  const seen = { a: [], b: [], c: [] };
  const bodiesOf = (group) => Array.from({ length: 10 }, (_, number) => group + number);
  for (const MessageGroupId of Object.keys(seen)) {
    const Entries = numbered(bodiesOf(MessageGroupId).map((MessageBody) => ({ MessageBody, MessageGroupId })));
    await Promise.all([here, there].map((sqs) => sqs.sendMessageBatch({ QueueUrl, Entries })));
  }
  async function work(MaxNumberOfMessages) {
    for (let messages; (messages = await receive(QueueUrl, { MaxNumberOfMessages })); ) {
      messages.forEach((it) => seen[it.Attributes.MessageGroupId].push(it.Body));
      const Entries = numbered(messages.map(({ ReceiptHandle }) => ({ ReceiptHandle })));
      assert.equal((await here.deleteMessageBatch({ QueueUrl, Entries })).Successful.length, messages.length);
    }
  }
  await Promise.all([1, 2, 3, 4].map(work));
  assert.deepEqual(Object.values(seen), Object.keys(seen).map(bodiesOf));
});

test("errors have the SDK's classes", async () => {
  const QueueUrl = await create();
  await assert.rejects(there.getQueueUrl({ QueueName: randomUUID() }), QueueDoesNotExist);
  await assert.rejects(there.deleteMessage({ QueueUrl, ReceiptHandle: "none" }), ReceiptHandleIsInvalid);
  const Entries = numbered(Array(11).fill({ MessageBody: "a" }));
  await assert.rejects(there.sendMessageBatch({ QueueUrl, Entries }), TooManyEntriesInBatchRequest);
});
