// The pages of `stormglass serve`, on copies of the runs that the first release stored, and on a real run.

import assert from "node:assert/strict";
import {spawn} from "node:child_process";
import {once} from "node:events";
import {copyFileSync, mkdirSync, readFileSync, readdirSync, renameSync, writeFileSync} from "node:fs";
import {dirname, join} from "node:path";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {PROGRAM, reportOf, scratch, stormglass} from "./program.js";

const RELEASED = new URL("../../../harness/tests/released/2a1217b/suite-suite/runs/", import.meta.url);
const released = run => JSON.parse(readFileSync(new URL(run + "/results.json", RELEASED), "utf8"));
const VALID = released("raft-kv-register/20261225T032704Z-1"), LOST = released("redis-set/20261225T032707Z-1");
const LIMIT = {timeout: 240_000};

function start(t, args) {
  const child = spawn(PROGRAM, args, {stdio: ["ignore", "pipe", "ignore"], env: {...process.env, STORMGLASS_TOKEN: ""}});
  t.after(() => child.kill("SIGKILL"));
  return child;
}

async function serve(t, root, ...args) {
  const server = start(t, ["serve", root, "--listen", "127.0.0.1:0", ...args]);
  return {server, address: /http:\/\/[^/]+\//.exec(String(await once(server.stdout, "data")))[0]};
}

/** Stores a run that began `seed` days into 2026, and returns its path. */
function store(root, seed, results, settings = {}) {
  const path = `runs/${new Date(Date.UTC(2026, 0, seed)).toISOString().replace(/[-:]|\.000/g, "")}-${seed}`;
  const dir = scratch(), plan = {...results.plan, seed, ...settings};
  writeFileSync(join(dir, "plan.json"), JSON.stringify(plan));
  writeFileSync(join(dir, "results.json"), JSON.stringify({...results, seed, plan}));
  mkdirSync(dirname(join(root, path)), {recursive: true});
  renameSync(dir, join(root, path));
  return path;
}

function storeSuite(root) {
  const dir = join(root, "suite-night");
  const withRun = (name, expected, seed, results, known = []) => ({name, expected, known, command: "run", planned: 1, least: 1,
    runs: [{seed, exit_code: results.exit_code, reason: "", anomalies: results === LOST ? ["lost"] : [], folder: store(dir, seed, results)}]});
  const cases = [withRun("canary", "invalid:lost", 3, LOST), withRun("other anomaly", "invalid:stale-read", 4, LOST), withRun("missed", "invalid", 5, VALID),
    withRun("<i>accepted</i>", "valid", 6, LOST, [{anomaly: "lost", link: "", until: "2999-01-01"}])];
  for (const name of ["suite.json", "results.json"]) writeFileSync(join(dir, name), JSON.stringify({format: 1, title: "Night", cases}));
  const writeTimes = days => writeFileSync(join(dir, "times.jsonl"),
    days.map(day => JSON.stringify({at: Date.UTC(2026, 0, day) / 1e3, exit_code: 1, line: "not as expected", runs: 4, met: 2, seconds: 1}) + "\n").join(""));
  writeTimes([6]);
  return writeTimes;
}

const seeds = async page => (await page.locator("td.col-run").allTextContents()).map(text => Number(/seed (\d+)/.exec(text)[1]));
const shown = (page, title) => page.waitForSelector(`html[data-ready="${title}"]`);
const overflowing = page => page.$$eval("html, td", all => all.filter(node => node.scrollWidth > node.clientWidth + 1).map(node => node.className || node.tagName));

/** Returns the texts that the charts draw. */
async function drawnTexts(page) {
  await page.evaluate(() => {
    window.drawn = [];
    CanvasRenderingContext2D.prototype.fillText = text => window.drawn.push(text);
  });
  await page.setViewportSize({width: 1200, height: 800});
  return (await page.waitForFunction(() => window.drawn.join("\n"))).jsonValue();
}

async function assertAccessibleInBothThemes(page) {
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({colorScheme});
    await assertAccessible(page);
  }
}

test("serve lists stored runs", LIMIT, async t => {
  const root = scratch(), writeTimes = storeSuite(root);
  const first = store(root, 1, {...LOST, headline: {...LOST.headline, anomaly: "never-added"}},
    {faults: ["partition", "pause"], fault_kinds: ["partition:primaries"], faults_typed: "partition:primaries,pause"});
  store(root, 2, {...VALID, stats: {...VALID.stats, impacts: [{fault: "clock (bump): n2", position: 1, from: 0, to: 1e9, completed: 1, ok: 1, longest_gap_ms: 1}]}});
  copyFileSync(reportOf(["invoke", "ok"].map((type, time) => ({time, process: 0, type, f: "write", value: 1})), ["--model", "register"]), join(root, first, "report.html"));
  const {server, address} = await serve(t, root), page = await open(t, address);

  await t.test("failures come first, and only what the case accepts is marked as expected", async () => {
    assert.deepEqual(await seeds(page), [4, 1, 5, 6, 3, 2]);
    assert.deepEqual(await page.locator("td .badge").allTextContents(), ["✕ invalid", "✕ invalid", "! not reproduced", "known issue", "expected", "✓ valid"]);
    assert.equal(await page.locator("td.col-case").nth(3).innerText(), "<i>accepted</i>\nNight");
    await assertAccessibleInBothThemes(page);
  });

  await t.test("every column is visible at every width, and the filters have one row", async () => {
    for (const width of [390, 800, 1280]) {
      await page.setViewportSize({width, height: 800});
      assert.deepEqual(await overflowing(page), []);
      assert.equal(await page.locator("tbody tr:first-child td:visible").count(), 11);
    }
    assert.equal(await page.$$eval(".field", fields => new Set(fields.map(field => field.offsetTop)).size), 1);
  });

  await t.test("runs without a value come last in both directions", async () => {
    for (const order of ["detected", "-detected"]) {
      await page.click("th.col-detected button");
      assert.deepEqual([page.url(), (await seeds(page)).slice(-2)], [address + "#sort=" + order, [5, 2]]);
    }
  });

  await t.test("the search knows the name and the alias of an anomaly", async () => {
    for (const name of ["unexpected-element", "never-added"]) {
      await page.getByRole("searchbox").fill(name);
      assert.deepEqual(await seeds(page), [1]);
    }
    assert.deepEqual(await page.locator("#filter-anomaly option").allTextContents(), ["All", "incomparable", "lost", "unexpected-element"]);
    await page.getByLabel("From (UTC)").fill("2027-01-01");
    assert.match(await page.innerText(".page-head"), /No run matches\. Clear filters/);
    await page.getByText("Clear filters").click();
  });

  await t.test("a class beside a variety is a fault too, and the way back from a report keeps the filters", async () => {
    await page.getByLabel("Fault", {exact: true}).selectOption("pause");
    await page.getByLabel("Target").selectOption("redis");
    assert.deepEqual(await page.locator("td.col-faults").allTextContents(), ["partition:primaries, pause"]);
    await page.click("td.col-run a");
    await page.getByText("← All runs").click();
    await shown(page, "Runs");
    assert.deepEqual([page.url(), await seeds(page)], [address + "#sort=-detected&fault=pause&target=redis", [1]]);
    await page.getByText("Clear filters").click();
  });

  await t.test("new runs leave focus, selection and scroll position alone", async () => {
    await page.setViewportSize({width: 1280, height: 250});
    await page.getByLabel("Order").selectOption("-started");
    await page.getByLabel(/^Compare .*-2$/).check();
    await page.evaluate(() => getSelection().selectAllChildren(document.activeElement.closest("tr").querySelector(".detail")));
    const state = () => page.evaluate(() => [document.activeElement.getBoundingClientRect().top, document.activeElement.checked, String(getSelection())]);
    const [top, ...before] = await state();
    for (let seed = 10; seed < 120; seed++) store(root, seed, VALID);
    await page.getByText("116 runs").waitFor();
    const [now, ...after] = await state();
    assert.deepEqual([Math.abs(now - top) < 2, after], [true, before]);
    await page.setViewportSize({width: 1280, height: 800});
  });

  await t.test("a comparison has the older run as A, marks what differs and draws faults", async () => {
    await page.getByLabel("Seed", {exact: true}).fill("1");
    await page.getByLabel(/^Compare .*-1$/).check();
    await page.getByRole("button", {name: "Compare"}).click();
    assert.match(await page.innerText("#side-a"), /2026-01-01/);
    assert.deepEqual(await page.locator("#settings tr:has(td:text-is('Target')) mark").allTextContents(), ["redis", "raft-kv"]);
    assert.doesNotMatch(await page.innerText("#settings"), /Backend|Faults typed|Fault kinds/);
    assert.match(await page.innerText("#results"), /B ÷ A[^]*checker linearizable[^]*longest outage[^]*read p99/);
    assert.match(await drawnTexts(page), /clock \(bump\): n2/);
    await assertAccessibleInBothThemes(page);
  });

  await t.test("trends have dates, and a working canary is no failure", async () => {
    await page.getByRole("link", {name: "Suites"}).click();
    assert.match(await page.innerText(".suite"), /Ran once\. Last result: not as expected \(2026-01-06 00:00 UTC\)$/);
    writeTimes([6, 7]);
    assert.match(await page.innerText(".executions"), /2026-01-06[^]*2026-01-07/);
    await assertAccessible(page);
    await page.getByRole("link", {name: "Over time"}).click();
    assert.match(await page.innerText("li:has-text('canary')"), /1 run: 1 expected[^]*2026-01-03/);
    await assertAccessible(page);
  });

  await t.test("a wrong address says so and leads to the list", async () => {
    await page.goto(address + "#live=nope");
    await page.getByText("There is no such run: nope.").waitFor();
    assert.equal((await page.goto(address + "some/where")).status(), 404);
    assert.match(await page.innerText("#verdict"), /There is no page at \/some\/where/);
    await page.getByRole("link", {name: "All runs"}).click();
    await shown(page, "Runs");
  });

  await t.test("a page without its server says that it is out of date", async () => {
    server.kill("SIGKILL");
    await page.getByText("This page may be out of date").waitFor();
  });
});

test("serve follows a run and stops it as Ctrl-C does", LIMIT, async t => {
  const root = scratch(), token = "0123456789abcdef", {address} = await serve(t, root, "--token", token), schedule = join(scratch(), "schedule.json");
  writeFileSync(schedule, JSON.stringify({format: 1, steps: [{id: 0, at_ms: 100, for_ms: 500_000, fault: {class: "pause", aim: "one", nodes: ["n2"]}}]}));
  const ended = once(start(t, ["run", "raft-kv", "--nodes", "3", "--rate", "20", "--time-limit", "10m", "--schedule", schedule, "--out", root]), "exit");
  const page = await open(t, address + "?token=" + token);
  assert.equal(page.url(), address);
  await page.getByRole("link", {name: "In progress"}).click();
  await page.getByText(/Active faults: pause.*n2/).waitFor();
  assert.match(await page.innerText("h1"), /^Running, \d+ min \d+ s left$/);
  assert.match(await page.innerText("#command"), /run raft-kv/);
  assert.match(await page.innerText("#logs"), /n1\n.*INFO/);
  assert.match(await drawnTexts(page), /^0 s\n\d\d:\d\d:\d\d$/m);
  await assertAccessibleInBothThemes(page);

  const question = page.waitForEvent("dialog").then(dialog => dialog.accept().then(() => dialog.message()));
  await page.getByRole("button", {name: "Stop run"}).click();
  assert.match(await question, /already checking.*no effect/);
  await page.getByRole("link", {name: "Open the report"}).waitFor();
  assert.match(await page.innerText("#verdict"), /Interrupted[^]*No violation/);
  assert.equal((await ended)[0], 130);
  assert.match(readFileSync(join(root, "latest/history.jsonl"), "utf8"), /"outcome":"healed"/);
  await page.getByRole("link", {name: "Runs", exact: true}).click();
  await page.locator("td .badge", {hasText: "interrupted"}).waitFor();
});

test("a hunt is listed, and its page leads to the report of its finding", LIMIT, async t => {
  const root = scratch();
  const hunt = "hunt raft-kv --bug raft.reply-before-fsync --backend simulated --seed 1 --first --no-shrink --budget 1h --out";
  assert.equal(stormglass([...hunt.split(" "), root], {env: {...process.env, GITHUB_STEP_SUMMARY: ""}}).status, 1);
  const page = await open(t, (await serve(t, root)).address, {hash: "#hunts"});
  await assertAccessible(page);
  await page.getByRole("link", {name: /^hunt-raft-kv-/}).click();
  await page.getByRole("heading", {name: /acknowledged data was lost$/}).waitFor();
  assert.match(await page.innerText("#tested tr:has-text('disk:lose-unsynced')"), /1 run failed/);
  await assertAccessible(page);
  await page.getByRole("link", {name: "Open report"}).first().click();
  // The run has both failures, and the report is about one.
  await page.getByRole("heading", {level: 1, name: /^(Lost set element|Broken invariant(?!.*Lost set element))/}).waitFor();

  // The filter needs a second finding, and a real one would take a longer hunt.
  const folder = join(root, readdirSync(root).find(name => name.startsWith("hunt-")));
  const stored = JSON.parse(readFileSync(join(folder, "hunt.json"), "utf8"));
  stored.findings.push({...stored.findings[0], fingerprint: "assertion: stock", title: "Oversold", folder: null, seen_with: {}});
  writeFileSync(join(folder, "hunt.json"), JSON.stringify(stored));
  const merged = join(scratch(), "merged");
  assert.equal(stormglass(["merge", folder, "--out", merged], {env: {...process.env, GITHUB_STEP_SUMMARY: ""}}).status, 1);
  const both = await open(t, join(merged, "index.html"));
  const titles = () => both.locator("#findings h3:visible").allInnerTexts();
  assert.equal((await titles()).length, 2);
  await both.getByRole("searchbox").fill("STOCK");
  assert.deepEqual(await titles(), ["Oversold"]);
});

test("the list names a simulation and its seeded bug, and finds them", LIMIT, async t => {
  const root = scratch();
  store(root, 1, VALID);
  store(root, 2, VALID, {backend: "simulated", bugs: ["raft.leader-reads-locally"]});
  const page = await open(t, (await serve(t, root)).address, {hash: "#q=simulated", width: 390});
  await page.waitForSelector("td.col-run");
  assert.deepEqual(await seeds(page), [2]);
  assert.match(await page.innerText("td.col-run"), /simulated.*seeded bug raft.leader-reads-locally/s);
  assert.deepEqual(await overflowing(page), []);
});
