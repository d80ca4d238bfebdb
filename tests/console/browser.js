// A person at the console, and the checks that every page has to pass.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const TIMEOUT_MS = 60000;

function launch() {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  const onlyThisMachine = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", ...onlyThisMachine] });
}

async function until(what, holds) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await holds())) {
    assert.ok(Date.now() < deadline, `not in time: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 300));
  }
}

class Person {
  static async at(browser, address, options) {
    const page = await browser.newPage({ baseURL: `http://${address}`, locale: "en-GB", ...options });
    page.setDefaultTimeout(TIMEOUT_MS);
    const faults = [];
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("console", (line) => /Content.Security.Policy/.test(line.text()) && faults.push(line.text()));
    page.on("request", (request) => new URL(request.url()).hostname !== "127.0.0.1" && faults.push(request.url()));
    return Object.assign(new Person(), { page, faults });
  }

  // Everything is done with the keyboard.
  async activate(element) {
    await Promise.all([this.page.waitForEvent("load"), element.first().press("Enter")]);
  }

  async follow(...names) {
    for (const name of names) await this.activate(this.page.getByRole("link", { name, exact: true }));
  }

  async unfold(text) {
    await this.page.locator("summary", { hasText: text }).first().press("Enter");
  }

  // Fills in the form of a button, by the names of its fields, and sends it. A value is a text, true for a check box, or
  // {choose} for a list.
  async send(name, fields = {}) {
    const button = this.page.getByRole("button", { name, exact: true });
    const form = this.page.locator("form", { has: button }).first();
    for (const [field, value] of Object.entries(fields)) {
      const input = form.locator(`[name=${field}]`).first();
      if (value === true) await input.press("Space");
      else if (value.choose) await input.selectOption(value.choose);
      else await input.fill(value);
    }
    await this.activate(button);
  }

  async act(name, fields) {
    await this.unfold(name);
    await this.send(name, fields);
  }

  async text() {
    return (await this.page.locator("body").innerText()).replace(/\s+/g, " ");
  }

  async sees(...texts) {
    const shown = await this.text();
    for (const text of texts) assert.ok(shown.includes(text), `${this.page.url()} lacks "${text}":\n${shown}`);
    assert.equal(await this.page.locator("body script, main img").count(), 0, "what users wrote became HTML");
    assert.deepEqual(this.faults, []);
  }

  command() {
    return this.page.locator(".command code").first().textContent();
  }

  async download(name, encoding = "utf8") {
    const link = this.page.getByRole("link", { name, exact: true });
    const [file] = await Promise.all([this.page.waitForEvent("download"), link.press("Enter")]);
    return require("node:fs").readFileSync(await file.path(), encoding);
  }

  async reloadsUntil(expression) {
    await until(`${this.page.url()} matches ${expression}`, async () => {
      await this.page.reload();
      return expression.test(await this.text());
    });
  }

  // Checks the rules of accessibility with everything unfolded: dark on a phone, and light on a desk.
  async checkAccessibility() {
    const folded = await this.page.evaluateHandle(() => [...document.querySelectorAll("details:not([open])")]);
    await folded.evaluate((all) => all.forEach((details) => (details.open = true)));
    await this.page.evaluate(axe.source);
    for (const [colorScheme, width] of Object.entries({ dark: 390, light: 1366 })) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.setViewportSize({ width, height: 800 });
      const found = await this.page.evaluate(async () => {
        const { violations } = await window.axe.run({ preload: false, resultTypes: ["violations"] });
        const tooWide = document.documentElement.scrollWidth > innerWidth ? ["the page scrolls sideways"] : [];
        return [...tooWide, ...violations.map((rule) => `${rule.id}: ${rule.nodes[0].html}`)];
      });
      assert.deepEqual(found, [], `${this.page.url()}, ${colorScheme}: ${found}`);
    }
    await folded.evaluate((all) => all.forEach((details) => (details.open = false)));
  }
}

module.exports = { Person, launch, until };
