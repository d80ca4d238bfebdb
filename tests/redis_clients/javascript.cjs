// node-redis against two nodes, with RESP3 at one and RESP2 at the other: node javascript.cjs HOST:PORT HOST:PORT
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const { createClient } = require("redis");

async function main() {
  const connect = (address, RESP) => createClient({ url: `redis://${address}`, RESP }).connect();
  const [here, there] = await Promise.all([connect(process.argv[2], 3), connect(process.argv[3], 2)]);
  const key = `orders:{${randomUUID()}}`;

  await here.xGroupCreate(key, "g", "0", { MKSTREAM: true });
  await assert.rejects(there.xGroupCreate(key, "g", "0"), { message: "BUSYGROUP Consumer Group name already exists" });
  const blocked = there.xReadGroup("g", "first", { key, id: ">" }, { BLOCK: 0, COUNT: 1 });
  // The client sends the commands of one tick as a pipeline.
  const ids = await Promise.all([0, 1, 2].map((n) => here.xAdd(key, "*", { n: `${n}` })));
  const [{ messages }] = await blocked;
  assert.deepEqual([messages[0].id, messages[0].message.n], [ids[0], "0"]);

  const claimed = await here.xAutoClaim(key, "g", "second", 0, "0-0");
  assert.deepEqual(claimed.messages.map((it) => it.id), [ids[0]]);
  const [acked, result] = await here.multi().xAck(key, "g", ids[0]).xAdd(`${key}:done`, "*", { of: ids[0] }).exec();
  assert.equal(acked, 1);
  assert.equal((await there.xRange(`${key}:done`, "-", "+"))[0].id, result);
  const [group] = await there.xInfoGroups(key);
  assert.deepEqual([group.pending, group.lag], [0, 2]);

  const heard = {};
  heard.promise = new Promise((resolve) => (heard.resolve = resolve));
  await there.subscribe(key, heard.resolve);
  assert.equal(await here.publish(key, "hello"), 1);
  assert.equal(await heard.promise, "hello");
  await Promise.all([here.close(), there.close()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
