// The timeline's workers, folded wait, broken limits and server events.

import assert from "node:assert/strict";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {nemesis, op} from "./events.js";
import {runReport} from "./program.js";

const AXIS_LEFT = 64;
const phase = (at, name) => nemesis(at, "phase", {phase: name});

/** The distinct tooltips on the way down the timeline, at a share of its axis. */
async function tipsAt(page, share) {
  await page.locator("#timeline .view").scrollIntoViewIfNeeded();
  const {x, y, width, height} = await page.locator("#timeline .view").boundingBox();
  const tips = new Set();
  for (let down = 5; down < height; down += 9) {
    await page.mouse.move(x + AXIS_LEFT + share * (width - AXIS_LEFT), y + down);
    tips.add(await page.evaluate(() => document.querySelector(".tip:not([hidden])")?.innerText ?? ""));
  }
  return [...tips].join("\n");
}

test("each worker has a lane, and an empty wait is folded", async t => {
  const attempt = (job, node, from, to, state) =>
    [[from, "started"], [to, state]].map(([at, state]) => nemesis(at, "job", {job, attempt: job, node, state}));
  const roles = [{name: "broker", nodes: ["broker-1"]}, {name: "worker", nodes: ["worker-1", "worker-2", "worker-3"], is_own: true}];
  const page = await open(t, runReport({workload: "jobs", roles}, [
    phase(0, "load"), op(0, "broker-1", 1, 1.1, "submit", 1), op(0, "broker-1", 2, 2.1, "submit", 2),
    attempt(1, "worker-1", 6, 9, "done"), attempt(2, "worker-2", 7, 9, "died"),
    phase(10, "heal"), phase(10, "final-reads"), phase(100, "done"),
  ]));
  assert.deepEqual(await page.evaluate(() => window.stormglass.data.workers.lanes.map(lane => lane.node)), roles[1].nodes);
  // Without the fold, this place would be in the wait.
  assert.match(await tipsAt(page, 0.65), /worker-1, job 1: done[^]*worker-2, job 2: died/);
  assert.match(await page.innerText("#timeline"), /folded wait/);
  await assertAccessible(page, "#timeline");
});

test("a worker that a test has stopped does not look stuck", async t => {
  const roles = [{name: "broker", nodes: ["broker-1"]}, {name: "worker", nodes: ["worker-1", "worker-2"], is_own: true}];
  const page = await open(t, runReport({workload: "jobs", roles}, [
    phase(0, "load"), op(0, "broker-1", 1, 1.1, "submit", 1),
    ["started", "done"].map(state => nemesis(2, "job", {job: 1, attempt: 1, node: "worker-2", state})),
    nemesis(3, "worker-test", {is_over: false}), nemesis(9, "worker-test", {is_over: true, stopped: ["worker-2"]}),
    nemesis(9, "stuck-part", {part: {workers: ["worker-1"]}, since: 2e9, seconds: 6}),
    phase(10, "heal"), nemesis(10, "recovery", {recovered: false}), phase(10, "done"),
  ]));
  assert.match(await page.textContent("#picture svg"), /✕ worker-1 finished no job/);
  assert.doesNotMatch(await page.textContent("#picture"), /broker-1|worker-2/);
  const tips = await tipsAt(page, 0.6);
  assert.match(tips, /worker-2: stopped by Stormglass/);
  assert.doesNotMatch(tips, /worker-1: stopped/);
});

test("a broken limit is drawn beside the server that stopped answering", async t => {
  const limits = [{kind: "max-outage", ms: 2000}, {kind: "max-latency", percentile: 99, ms: 5}];
  const write = n => op(0, "n1", n / 10, n / 10 + 0.01, "write", ["k", n], undefined, n >= 30 && n < 70 ? "fail" : "ok");
  const page = await open(t, runReport({workload: "register", backend: "endpoints", endpoints: ["db:1"], limits}, [
    phase(0, "load"), nemesis(0, "server", {node: "n1", address: "db:1"}), Array.from({length: 100}, (_, n) => write(n)),
    nemesis(4, "server-reach", {node: "n1", answers: false, after: 1e9}), nemesis(8, "server-reach", {node: "n1", answers: true, after: 5e9}),
    phase(10, "heal"), phase(10, "done"),
  ]));
  assert.match(await page.innerText("#verdict"), /db:1 stopped answering at 3\.0 s[^]*✕ longest outage 3\.9 s \(limit 2 s\)/);
  assert.match(await tipsAt(page, 0.5), /db:1 stopped answering[^]*longest outage 3\.9 s/);
  await page.locator("#charts").scrollIntoViewIfNeeded();
  await page.getByText("p99 limit: 5 ms").first().waitFor();
  await assertAccessible(page);
});
