// A client of the HTTP API that fills clusters for tests, pictures and measurements.
"use strict";
const assert = require("node:assert/strict");

module.exports = (address) => async (path, body) => {
  const request = body && { method: "POST", body: JSON.stringify(body), headers: { "content-type": "application/json" } };
  const answer = await fetch(`http://${address}/v1/${path}`, request);
  const text = await answer.text();
  assert.ok(answer.ok, `${path}: ${text}`);
  return text && JSON.parse(text);
};
