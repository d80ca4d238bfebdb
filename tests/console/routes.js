// The tasks of an operator on the routes of messages: policies, SNS, and the flow of a topic.
"use strict";
const assert = require("node:assert/strict");

const boxes = async (person, column) =>
  (await person.page.getByRole("list", { name: column }).getByRole("listitem").allInnerTexts()).map((text) => text.replace(/\s+/g, " "));

module.exports = ({ address, markup, shell }) => {
  const api = require("./api")(address);
  const POLICY = markup("policy");

  return {
    async "set a policy, and see its queues"(person) {
      shell("highwater amqp declare parcels; highwater exchange bind events --queue parcels --key 'parcel.#'");
      await person.follow("Policies");
      await person.act("Set a policy…", { name: POLICY, pattern: "^parcel", definition: '{"dead-letter-exchange": "failed"}' });
      await person.send("Set the policy");
      await person.sees(`Created the policy ${POLICY}`, "Queues that it governs: 1", "parcels");
      await person.act("Change the policy…", { priority: "-3" });
      await person.send("Set the policy");
      await person.sees("Replaced the policy", "with the priority -3", '"dead-letter-exchange":"failed"');
      shell(await person.command());
      await person.checkAccessibility();
      await person.follow("Policies");
      await person.sees(`${POLICY} / ^parcel all -3`);
      await person.checkAccessibility();
    },

    async "see where the messages of a topic come from, and where they go"(person) {
      shell("highwater schedule set parcels sweep x --cron @yearly; highwater produce parcels one two");
      await api("groups/tracking/commit", { topic: "parcels", partition: 0, offset: 1 });
      await person.page.goto("/console/topic?topic=parcels");
      await person.reloadsUntil(/Consumer group tracking \d/);
      assert.deepEqual((await boxes(person, "Sources")).slice(1), ["Exchange events parcel.#", "Schedules 1 schedule"]);
      const [queue, group] = await boxes(person, "Readers");
      assert.match(queue, /^Queue parcels AMQP no workers [\d.]+\/s · 2 waiting · 0 workers Dead letters parked 1 waiting$/);
      assert.match(group, /^Consumer group tracking [\d.]+\/s · 1 to read · 0 members$/);
      await person.checkAccessibility();
      await person.follow("parked", "parked");
      assert.match((await boxes(person, "Sources")).join("\n"), /Exchange failed\nDead letters of parcels .* 2 waiting/);
      shell("highwater amqp declare scanned --argument x-queue-type=stream");
      await person.page.goto("/console/topic?topic=scanned");
      assert.match((await boxes(person, "Readers"))[0], /^AMQP stream Consumers of scanned/);
    },

    async "delete the policy"(person) {
      await person.follow("Policies", POLICY);
      await person.send("Delete…");
      await person.send("Delete the policy");
      await person.sees("There are no policies that you may see");
    },

    async "create an SNS topic, subscribe a queue with a filter, and delete it"(person) {
      await person.follow("SNS topics");
      await person.act("Create an SNS topic", { name: "photos" });
      await person.sees("SNS topic photos", "Nothing is subscribed");
      const filter = JSON.stringify({ FilterPolicy: JSON.stringify({ format: ["png"] }) });
      await person.act("Subscribe a queue", { destination: "unreadable", arguments: filter });
      await person.sees("unreadable is subscribed to photos", '{"format":["png"]}');
      await person.send("Show the route", { headers: '{"format": "gif"}' });
      await person.sees("would reach no queue");
      await person.checkAccessibility();
      await person.follow("SNS topics");
      await person.sees("photos 1 0 0");
      await person.checkAccessibility();
      await person.follow("photos");
      await person.send("Remove…");
      await person.send("Remove the subscription");
      await person.sees("Nothing is subscribed");
      await person.send("Delete…");
      await person.send("Delete the SNS topic");
      assert.equal(await person.page.getByRole("link", { name: "photos" }).count(), 0);
    },
  };
};
