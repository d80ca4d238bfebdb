// Fills a new cluster with 1,000 partitions, groups, queues and dead letters, and times each page of the console:
// speed.js HTTP TOPICS, where TOPICS share the partitions.
"use strict";
const [address, topics] = process.argv.slice(2);
const api = require("./api")(address);
const partitions = 1000 / topics;

async function inParallel(count, each) {
  let next = 0;
  const work = async () => {
    while (next < count) await each(next++);
  };
  await Promise.all(Array.from({ length: 8 }, work));
}

async function fill() {
  await inParallel(topics, async (number) => {
    await api("topics", { name: `topic-${number}`, partitions });
    const message = (_, index) => ({ partition: index % partitions, key: `key-${index}`, value: { index } });
    await api(`topics/topic-${number}/batch`, { messages: Array.from({ length: 3 * (number ? partitions : 1000) }, message) });
    for (let left = number ? 1 : 1000; left > 0; ) {
      const { messages } = await api(`queues/topic-${number}/billing/receive`, { max: left, wait: "5s" });
      const reject = messages.map(({ lease }) => ({ lease, reason: `error ${left-- % 20}` }));
      await api(`queues/topic-${number}/billing/settle`, { reject });
    }
  });
  await api("groups/group-0/seek", { topic: "topic-0", to: "start" });
  const commit = (number) => ({ topic: `topic-${number % topics}`, partition: number % partitions, offset: 1 });
  await inParallel(1000, (number) => api(`groups/group-${number}/commit`, commit(number)));
}

(async () => {
  if ((await api("groups")).groups.length === 0) await fill();
  const lists = ["", "/topics", "/groups", "/queues", "/dead", "/connections", "/nodes", "/users", "/tokens", "/permissions", "/audit"];
  const ofTopic = ["/topic", "/messages", "/queue", "/dead-letters"].map((page) => `${page}?topic=topic-0&group=billing`);
  for (const page of [...lists, ...ofTopic, "/find?id=unknown", "/message?topic=topic-0&partition=0&offset=0", "/group?group=group-0"]) {
    const times = [];
    while (times.length < 11) {
      const started = performance.now();
      const answer = await fetch(`http://${address}/console${page}`);
      if (!(await answer.text()) || !answer.ok) throw new Error(`${page}: ${answer.status}`);
      times.push(Math.round(performance.now() - started));
    }
    times.sort((one, other) => one - other);
    console.log(`median ${times[5]} ms, at most ${times[10]} ms: /console${page}`);
  }
})();
