// The report as a whole: its first screen, its tables, and the runs that are neither valid nor invalid.

import assert from "node:assert/strict";
import {cpSync, readFileSync, writeFileSync} from "node:fs";
import {join} from "node:path";
import {test} from "node:test";
import {fileURLToPath} from "node:url";

import {assertAccessible, open} from "./browser.js";
import {scratch, stormglass} from "./program.js";

const RELEASED = fileURLToPath(new URL("../../../harness/tests/released/2a1217b/suite-suite/runs/", import.meta.url));
const OLD_VALID = "raft-kv-register/20261225T032704Z-1", OLD_INVALID = "redis-set/20261225T032707Z-1";
const NODES = Array.from({length: 12}, (_, n) => "n" + (n + 1));
const COMMAND = "stormglass run raft-kv --nodes 12 --seed 1";

const nemesis = (ms, f, value, more) => ({time: ms * 1e6, process: "nemesis", type: "info", f, value, ...more});
const phase = (ms, name) => nemesis(ms, "phase", {phase: name});
const ending = ms => ["heal", "recovery", "final-reads", "done"].map(name => phase(ms, name));
const fault = (from, to, f, value, evidence) => [
  nemesis(from, f, {id: from, action: "install", ...value}, {outcome: "installed", evidence}),
  nemesis(to, f, {id: from, action: "heal"}, {outcome: "healed"}),
];
const operation = (ms, node, f, value, error) => [
  {time: ms * 1e6, process: 0, type: "invoke", f, value: ["r4", f === "read" ? null : value], node},
  {time: (ms + 1) * 1e6, process: 0, type: error ? "fail" : "ok", f, value: ["r4", value], node, error},
];
const writes = (from, number, error) => Array.from({length: number}, (_, n) => operation(from + 2 * n, "n1", "write", from + n, error));

function writeHistory(dir, events) {
  const all = [nemesis(0, "wall-clock", {unix_ms: Date.UTC(2024, 1, 29, 8, 55, 38)}), phase(0, "deploy"), ...events.flat(3)];
  writeFileSync(join(dir, "history.jsonl"), all.sort((a, b) => a.time - b.time).map(event => JSON.stringify(event) + "\n").join(""));
}

/** Stores a run with these events, checks it, and returns the path of its report. */
function runReport(events, plan) {
  const dir = scratch(), report = join(scratch(), "report.html");
  const defaults = JSON.parse(readFileSync(join(RELEASED, OLD_VALID, "plan.json")));
  writeFileSync(join(dir, "plan.json"), JSON.stringify({...defaults, nodes: ["n1"], faults: [], fault_kinds: [], rerun: COMMAND, ...plan}));
  writeHistory(dir, events);
  const {status, stderr} = stormglass(["check", dir, "--report", report]);
  assert.notEqual(status, 254, stderr);
  return report;
}

function releasedReport(name, change = () => {}) {
  const dir = join(scratch(), name), file = join(dir, "results.json");
  cpSync(join(RELEASED, name), dir, {recursive: true});
  const results = JSON.parse(readFileSync(file));
  change(results, dir);
  writeFileSync(file, JSON.stringify(results));
  assert.equal(stormglass(["report", dir]).status, 0);
  return join(dir, "report.html");
}

async function openAll(page) {
  for (let depth = 0; depth < 2; depth++) {
    await page.$$eval("details:not([open]) > summary, #violations [aria-expanded=false]", all => all.forEach(control => control.click()));
  }
}

async function assertText(page, selector, ...parts) {
  const text = (await page.innerText(selector)).replace(/\s+/g, " ");
  for (const part of parts) assert.ok(part instanceof RegExp ? part.test(text) : text.includes(part), `${part} is not in: ${text}`);
}

const sectionIds = page => page.$$eval("main > *", all => all.map(part => part.id).join(" "));

function staleRead() {
  return runReport([
    phase(1, "load"), writes(10, 5),
    fault(1000, 8000, "kill", {kind: "all", nodes: NODES}, {nodes: NODES.map((node, pid) => ({node, pid, reaped: "killed by SIGKILL"}))}),
    fault(3000, 5490, "pause", {kind: "minority", nodes: ["n10", "n2"]}),
    [2, 7, 10].map(n => operation(1000 + n * 100, "n" + n, n % 2 ? "read" : "write", 100 + n, `cannot connect to 10.78.${n}.2:7001: Connection refused`)),
    [2100, 2300, 2600].map(ms => operation(ms, "n7", "read", null, "cannot connect to 10.78.7.2:7001: Connection refused")),
    operation(6000, "n1", "read", null, "very-long-".repeat(40)),
    fault(11000, 13000, "partition", {kind: "one", nodes: ["n4"]}, {links_newly_cut: 8, not_arrived: 8, reached: 22, frames_dropped_so_far: 8}),
    operation(8100, "n4", "write", 71), operation(11500, "n1", "write", 74), operation(12046, "n4", "read", 71), operation(13500, "n1", "read", 74),
    nemesis(1, "server", {node: "n1", product: "Store", version: "7.1"}), nemesis(14000, "traffic", {frames: 90, bytes: 1}), ending(14000),
  ], {
    nodes: NODES, faults: ["partition", "kill", "pause", "clock"], fault_kinds: ["partition:one"],
    context: {
      commit: "0123456789abcdef", pipeline: {system: "GitHub Actions", name: "nightly #412", url: "https://ci.example/412"},
      suite: {name: "nightly", case: "leader reads", expected: "valid", control: false},
      frequency: {anomaly: "stale-read", shown: 2, runs: 3, sentence: "It showed in 2 of 3 runs."},
    },
  });
}

test("the report of a violation", async t => {
  const page = await open(t, staleRead(), {hash: "?from=suite&back=" + encodeURIComponent("../../index.html#case=a"), permissions: ["clipboard-read", "clipboard-write"]});

  await t.test("names the violation, key, moment, fault and next step on the first screen", async () => {
    await assertText(page, "#verdict.is-invalid", /Stale read on key r4/, /Moment 12\.04\d s \(08:55:50\.04\d UTC\)/, /Fault .*n4 .*cut off/, /Next step \w/);
    assert.ok((await page.locator("#picture").boundingBox()).y < 500);
    assert.match(await page.title(), /^invalid · Stale read/);
    assert.match(await sectionIds(page), /^verdict picture violations rerun timeline (charts )?coverage availability errors files$/);
  });

  await t.test("says where it comes from, and leads back", async () => {
    await assertText(page, "#verdict", "Thu 29 Feb 2024, 08:55:38 UTC", "days ago", "ran 14.0 s", "Store 7.1", "commit 01234567", "suite nightly, case “leader reads”");
    assert.equal(await page.getByText("nightly #412", {exact: true}).getAttribute("href"), "https://ci.example/412");
    assert.equal(await page.getByText("← Suite").getAttribute("href"), "../../index.html#case=a");
  });

  await t.test("copies the link, the issue and the command, and jumps to the key", async () => {
    const copied = async selector => {
      const button = await page.$(selector);
      await button.click();
      await page.waitForFunction(node => node.style.minWidth, button);
      return page.evaluate(() => navigator.clipboard.readText());
    };
    assert.equal(await copied("#verdict >> text=Copy link"), page.url());
    assert.match(await copied("text=Copy as issue"), /Stale read[^]*stormglass run raft-kv/);
    assert.equal(await copied("#rerun button"), await page.textContent("#rerun pre"));
    await page.click("#verdict >> text=Only key r4");
    await page.waitForFunction(() => document.activeElement.closest("#timeline"));
    assert.match(page.url(), /key=r4/);
  });

  await openAll(page);
  await t.test("groups errors, and sorts nodes as people count", async () => {
    await assertText(page, "#errors tbody tr", "cannot connect to n2, n7 or n10: Connection refused read, write failed 6 1.20 s 08:55:39.2 UTC");
    await assertText(page, "#availability", /By node.* n2 .* n7 .* n10 /, "cannot connect to n7");
    await assertText(page, "#coverage", "kill: all nodes", "pause: n2, n10");
  });

  await t.test("does not blame a fault for the outage of another", async () => {
    await assertText(page, "#coverage tr:has-text('pause: n2')", "Overlaps with kill", "none sent 2.49 s none for 2.98 s before");
  });

  await t.test("uses plain words", async () => {
    await assertText(page, "#coverage", "insufficient", "8 links cut; 8 probes did not arrive, 22 did", "all nodes: killed by SIGKILL");
    await assertText(page, "#availability", "unknown outcome", "of seconds had at least one success", "Network messages per successful operation: 10.0");
    await assertText(page, "#rerun", "2 of 3 runs", "You may need several attempts", "Checker time limit 300 s", "Faults partition:one, kill, pause, clock");
    await assertText(page, "#files", "Download page data (JSON)");
  });

  await t.test("downloads the operations", async () => {
    const [download] = await Promise.all([page.waitForEvent("download"), page.click("text=Download operations (CSV)")]);
    assert.equal(readFileSync(await download.path(), "utf8").trimEnd().split("\n").length, 17);
  });

  await t.test("is accessible with everything open, light and dark", async () => {
    await assertAccessible(page);
    await page.emulateMedia({colorScheme: "dark"});
    await assertAccessible(page);
  });

  await t.test("cuts no column at any width or in print", async () => {
    for (const [width, media] of [[1280, "screen"], [800, "screen"], [390, "screen"], [700, "print"]]) {
      await page.emulateMedia({media});
      await page.setViewportSize({width, height: 800});
      await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth
        && [...document.querySelectorAll("td")].every(cell => cell.getBoundingClientRect().right <= cell.closest("section").getBoundingClientRect().right + 1));
    }
    assert.equal(await page.$eval("h1", title => getComputedStyle(title).color), "rgb(27, 31, 36)");
  });
});

test("a server that did not start has its log and nothing irrelevant", async t => {
  const log = "loading\nfatal: cannot open store.conf";
  const page = await open(t, runReport([
    nemesis(5, "crash", {node: "n1", status: "exit code 1", log_tail: log}),
    nemesis(6, "harness-failure", {reason: "deploying raft-kv failed: node n1: the server exited while starting (exit code 1); the end of its log run/nodes/n1/server.log:\n" + log}),
  ]), {hash: "?from=suite&back=//elsewhere.example/"});
  await assertText(page, "#verdict.is-unknown", "n1 did not start", "loading fatal: cannot open store.conf", "Next step");
  assert.equal(await sectionIds(page), "verdict rerun files");
  assert.doesNotMatch(await page.innerText("body"), /harness fail|several attempts|← Suite/);
});

test("an interrupted run says how far it was checked", async t => {
  const events = [phase(1, "load"), writes(10, 30), fault(1000, 2000, "kill", {kind: "majority", nodes: ["n1"]}), phase(4400, "heal")];
  const page = await open(t, releasedReport(OLD_VALID, (results, dir) => {
    Object.assign(results, {verdict: "unknown", exit_code: 130});
    writeHistory(dir, events);
  }));
  await assertText(page, "#verdict.is-unknown", /interrupted after 4\.4/i, /no violation/i);
  await openAll(page);
  await assertText(page, "#coverage", "kill: n1");
});

test("a valid run of 2a1217b is green, unless the system served almost nothing", async t => {
  await assertText(await open(t, releasedReport(OLD_VALID)), "#verdict.is-valid", "Fri 25 Dec 2026, 03:27:04 UTC");
  const page = await open(t, releasedReport(OLD_VALID, ({stats: {all}}) => {
    [all.count, all.ok.count, all.fail.count, all.info.count] = [10750, 140, 10610, 0];
  }));
  await assertText(page, "#verdict.is-unknown", "served almost nothing", "(1.3 %)");
  assert.equal(await page.locator(".is-valid").count(), 0);
});

test("an invalid run of 2a1217b gets the whole report", async t => {
  const page = await open(t, releasedReport(OLD_INVALID));
  assert.match(await sectionIds(page), /^verdict picture violations rerun timeline charts logs coverage availability/);
  await assertText(page, "#verdict.is-invalid", /lost/i, "Go to the moment", "Logs around");
  await openAll(page);
  assert.doesNotMatch(await page.innerText("body"), /\[object |\bundefined\b|\bNaN\b|2000ms --/);
  await assertAccessible(page);
});

test("the top says what was checked, also for a run of the first release", async t => {
  const page = await open(t, releasedReport(OLD_VALID, ({plan}) => Object.assign(plan, {backend: "simulated", changed_settings: [{name: "fsync", value: "off", default: "on"}]})));
  assert.doesNotMatch(await page.innerText("#verdict"), /fsync/);
  await page.getByText("1 not at the server's default").click();
  await assertText(page, "#verdict", "Simulated run; checked for linearizability.", "fsync=off (default: on)");
});

test("a run that stopped at its proof says so, and its figures cover the load", async t => {
  const page = await open(t, runReport([
    phase(50_000, "load"), writes(50_000, 98), operation(51_000, "n1", "write", 1), operation(51_999, "n1", "read", 50_000),
    nemesis(52_000, "pause", {id: 1, action: "install", nodes: ["n1"]}, {outcome: "installed"}), nemesis(52_100, "proof", {anomaly: "stale-read"}),
  ], {faults: ["partition"]}));
  await assertText(page, "#verdict", "The run stopped at a violation, after 2.1 s of load; --keep-going shows", "until the run stopped");
  await assertText(page, "#availability", "50 successes per second");
  assert.equal(await page.evaluate(() => Math.round(window.stormglass.view.from)), 50);
  await assertText(page, "#charts", /intervals of \d+ ms/);
  await openAll(page);
  assert.doesNotMatch(await page.innerText("#coverage"), /insufficient|never tried|was proven; /);
  await assertAccessible(page);
});

test("a restart of an existing server is at the top", async t => {
  const page = await open(t, runReport([
    nemesis(0, "server", {node: "n1", address: "db1:6379", product: "Redis"}), phase(1, "load"), writes(10, 30),
    nemesis(6000, "server-restart", {node: "n1", started: 4e9}), ending(7000),
  ]));
  await assertText(page, "#verdict", "The server db1:6379 restarted at about 4.0 s (08:55:42.0 UTC).");
});
