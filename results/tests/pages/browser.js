// Opens pages in one shared Chromium. A script error or a request to another origin fails the test.

import assert from "node:assert/strict";
import {execFileSync} from "node:child_process";
import {pathToFileURL} from "node:url";

import axe from "axe-core";
import {chromium} from "playwright-core";

let browser;

export function launchOptions() {
  // The shell has the same engine, and opens a page without building a browser's window.
  const search = "command -v chromium-headless-shell || command -v chromium || command -v chromium-browser || command -v google-chrome";
  const executablePath = process.env.STORMGLASS_BROWSER ?? execFileSync("sh", ["-c", search], {encoding: "utf8"}).trim();
  return {executablePath, args: ["--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]};
}

export async function closeBrowser() {
  await (await browser)?.close();
}

/** Opens a file or URL until test `t` ends. Other options, such as `colorScheme`, are Playwright's. */
export async function open(t, address, {hash = "", width = 1280, height = 800, ...options} = {}) {
  const url = address.startsWith("http:") ? new URL(address) : pathToFileURL(address);
  const page = await (await (browser ??= chromium.launch(launchOptions()))).newPage({viewport: {width, height}, timezoneId: "UTC", ...options});
  page.setDefaultTimeout(60_000);
  const problems = [];
  page.on("pageerror", error => problems.push(error.stack));
  page.on("request", request => {
    if (new URL(request.url()).origin !== url.origin) problems.push("requested " + request.url());
  });
  t.after(async () => {
    const recorded = await page.evaluate(() => document.documentElement.dataset.errors);
    await page.close();
    assert.deepEqual([...problems, recorded].filter(Boolean), []);
  });
  await page.goto(url.href + hash);
  assert.deepEqual(problems, []);
  await page.waitForSelector("html[data-ready]", {state: "attached"});
  assert.doesNotMatch(await page.innerText("body"), /\[object |\bundefined\b|\bNaN\b/);
  return page;
}

/** Fails if axe-core finds a violation of any of its default rules. */
export async function assertAccessible(page, selector = "html") {
  await page.evaluate(axe.source);
  const violations = await page.evaluate(async part => (await window.axe.run(part, {resultTypes: ["violations"]})).violations, selector);
  assert.deepEqual(violations.flatMap(({id, nodes}) => nodes.slice(0, 3).map(node => `${id} at ${node.target}: ${node.failureSummary}`)), []);
}
