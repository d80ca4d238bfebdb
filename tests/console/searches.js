// The search for names, a long search for messages, and a burst in a chart.
"use strict";
const assert = require("node:assert/strict");
const { until } = require("./browser");

module.exports = ({ address, shell }) => {
  const api = require("./api")(address);

  return {
    async "see a burst into a new topic, also in the chart of the day"(person) {
      shell("highwater topic create bursts --partitions 1 --replicas 2; seq 5000 | highwater produce bursts");
      for (const period of ["", "24h"]) {
        await person.page.goto(`/console/topic?topic=bursts&period=${period}`);
        await person.reloadsUntil(/Peak [\d,]{3}/);
      }
      await person.sees("24 h ago 12 h now");
      await person.checkAccessibility();
    },

    async "find anything by a part of its name"(person) {
      await person.send("Go", { text: "PARCEL" });
      await person.sees("parcels queue 2 unfinished messages in parcels", "parcels topic 2 messages");
      await person.checkAccessibility();
      await person.send("Go", { text: "track" });
      await person.follow("tracking");
      await person.sees("Lag in messages 1");
      await person.send("Go", { text: "amq.direct" });
      assert.deepEqual(await person.page.locator("td:nth-child(2)").allInnerTexts(), ["exchange"]);
      await person.send("Go", { text: "uploads" });
      await person.sees("uploads SNS topic");
      await person.follow("Find a message with this ID");
      await person.page.getByText("The search is complete").waitFor();
    },

    // One step reads at most 64 MiB, so this takes several on any machine.
    async "let a long search go on by itself, and stop it"(person) {
      await api("topics", { name: "scans", partitions: 1, replicas: 2 });
      for (let number = 0; number < 90; number++) {
        const key = number % 89 === 0 ? `wanted-${number}` : "other";
        await api("topics/scans/batch", { messages: [{ key, value: "x".repeat(900_000) }] });
      }
      const isLaterStep = (url) => url.searchParams.has("cursor");
      await person.page.route(isLaterStep, () => {});
      await person.page.goto("/console/messages?topic=scans&search=wanted");
      await person.page.getByRole("button", { name: "Stop" }).press("Enter");
      await person.page.getByRole("link", { name: "Continue searching" }).waitFor();
      await person.sees("Found 1 in", "There are more to search", "wanted-89");
      const share = await person.page.getByRole("progressbar").evaluate((bar) => bar.value / bar.max);
      assert.ok(share > 0 && share < 1, `${share}`);
      await person.checkAccessibility();
      await person.page.unroute(isLaterStep);
      await person.page.getByRole("link", { name: "Continue searching" }).press("Enter");
      const isComplete = async () => (await person.text()).includes("Found 2 in 90 messages. The search is complete");
      await until("the search is continued to its end", isComplete);
      assert.deepEqual(await person.page.locator("#found tbody td:nth-child(3)").allInnerTexts(), ["wanted-89", "wanted-0"]);
      await person.page.reload();
      await until("the search ends without a click", isComplete);
      shell("highwater topic delete scans --yes");
    },
  };
};
