// The page of a suite, made from results in the format of 0.1.0.

import assert from "node:assert/strict";
import {copyFileSync, globSync, mkdirSync, writeFileSync} from "node:fs";
import {join} from "node:path";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {scratch, stormglass} from "./program.js";

const NAME = "zookeeper/register/partition&pause+kill";
const MARKUP = "</script><img src=x onerror=alert(1)>";

function suitePage() {
  const input = scratch(), out = scratch();
  const run = (seed, exit_code, more) => ({seed, exit_code, reason: MARKUP, rerun: `stormglass run x --out runs/suite-n/runs --seed ${seed}`, ...more});
  const of = (name, runs, more) => ({name, command: "stormglass run x", expected: "valid", planned: runs.length, least: 1, runs, ...more});
  const cases = [
    of("sound", [run(1, 0)], {control: "stormglass run y", planned_controls: 1, controls: [run(1, 0)]}),
    of("unsteady", [run(1, 0), run(2, 2)]),
    of(MARKUP, [run(1, 255)]),
    of(NAME, [run(7, 1, {anomalies: ["stale-read"], seconds: 2.5, folder: "runs/a b/1"})]),
  ];
  mkdirSync(join(input, "runs/a b/1"), {recursive: true});
  writeFileSync(join(input, "runs/a b/1/report.html"), "the report");
  writeFileSync(join(input, "results.json"), JSON.stringify({format: 1, title: "Night", cases}));
  assert.equal(stormglass(["merge", input, "--out", out], {env: {...process.env, GITHUB_STEP_SUMMARY: ""}}).status, 255);
  return join(out, "index.html");
}

test("suite page", async t => {
  const page = await open(t, suitePage(), {hash: "#case=" + encodeURIComponent(NAME)});
  const names = () => page.locator(".case-name").allTextContents();

  await t.test("the address opens a case in view, with its commands at full width", async () => {
    await page.waitForFunction(() => document.querySelector(".case-details").getBoundingClientRect().bottom < innerHeight);
    assert.ok((await page.locator(".case-details .command").last().boundingBox()).width > 1000);
  });

  await t.test("violations come first, and the counts include the control", async () => {
    assert.equal(await page.innerText("h1"), "Night: not as expected");
    assert.match(await page.textContent(".run-counts"), /^6 runs, including 1 control.1 found a violation.1 harness failure.1 unknown.3 as expected$/);
    assert.deepEqual(await names(), [NAME, MARKUP, "unsteady", "sound"]);
    assert.match(await page.textContent("#failures article"), /Stale read.*seed 7.*2\.500 s.*stormglass run x --seed 7/);
    assert.equal(await page.locator("img").count(), 0);
  });

  await t.test("it is accessible, and names do not break inside words on a phone", async () => {
    await assertAccessible(page);
    await page.setViewportSize({width: 390, height: 800});
    await page.emulateMedia({colorScheme: "dark"});
    await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
    assert.ok(await page.locator(".name-part").evaluateAll(parts => parts.every(part => part.offsetHeight < 30)));
    await assertAccessible(page);
  });

  await t.test("flaky cases can be selected, and a link finds a case that the filter hides", async () => {
    await page.selectOption("#cases select", "flaky");
    assert.deepEqual(await names(), ["unsteady"]);
    await page.click(".case-name");
    await page.waitForURL(/#case=unsteady$/);
    await page.locator("#failures").getByRole("link", {name: NAME}).click();
    await page.locator(".case-details").getByText("seed 7").first().waitFor();
  });

  await t.test("a failure links to its report", async () => {
    await page.locator("#failures").getByText("Open report").click();
    await page.getByText("the report", {exact: true}).waitFor();
  });
});

test("a failure of a suite says what was checked", async t => {
  const dir = scratch(), run = "redis-lock --backend simulated -t 2s -r 50 -f none --bug lock.majority-not-checked";
  writeFileSync(join(dir, "s.toml"), `title = 't'\n[[case]]\nname = 'a'\nrun = '${run}'\nexpect = 'valid'\nseeds = [1]`);
  assert.equal(stormglass(["suite", "s.toml"], {cwd: dir, env: {...process.env, GITHUB_STEP_SUMMARY: ""}}).status, 1);
  const page = await open(t, join(dir, "runs/suite-s/index.html"));
  assert.match(await page.innerText("#failures"), /Simulated run; checked for lock progress and lock safety.*\sstormglass run redis-lock/s);
});

test("a report that is opened directly links to its suite, also after a merge", async t => {
  const dir = scratch(), run = "redis-lock --backend simulated -t 2s -r 50 -f none --bug lock.majority-not-checked";
  const options = {cwd: dir, env: {...process.env, GITHUB_STEP_SUMMARY: ""}};
  writeFileSync(join(dir, "s.toml"), `title = 't'\n[[case]]\nname = 'a b'\nrun = '${run}'\nexpect = 'valid'\nseeds = [1]`);
  assert.equal(stormglass(["suite", "s.toml"], options).status, 1);
  assert.equal(stormglass(["merge", "runs/suite-s"], options).status, 1);
  for (const [suite, folder] of [["suite-s", "latest"], ["suite-s", "redis*/2*"], ["merged", "*/*/2*"]]) {
    const page = await open(t, globSync(join(dir, "runs", suite, "runs", folder, "report.html"))[0]);
    await page.getByText("← Suite").click();
    await page.locator(".case-details").waitFor();
    assert.ok(page.url().endsWith(`/runs/${suite}/index.html#case=a%20b`), page.url());
  }
  copyFileSync(join(dir, "runs/suite-s/runs/latest/report.html"), join(dir, "report.html"));
  assert.equal(await (await open(t, join(dir, "report.html"))).getByText("← Suite").count(), 0);
});

test("the row of a skipped case gives the reason", async t => {
  const input = scratch(), out = scratch();
  const cases = [{name: "a", command: "stormglass run x", expected: "valid", planned: 1, least: 1, skipped: {why: "missing", what: "install Redis"}}];
  writeFileSync(join(input, "results.json"), JSON.stringify({format: 1, title: "Night", cases}));
  assert.equal(stormglass(["merge", input, "--out", out], {env: {...process.env, GITHUB_STEP_SUMMARY: ""}}).status, 2);
  const page = await open(t, join(out, "index.html"));
  assert.match(await page.innerText("#cases tbody tr"), /skipped.*install Redis/s);
});
