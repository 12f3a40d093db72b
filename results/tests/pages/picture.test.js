// "What happened".

import assert from "node:assert/strict";
import {readFileSync, writeFileSync} from "node:fs";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {fault, nemesis, op} from "./events.js";
import {reportOf, runReport} from "./program.js";

const PARTITION = [
  ...fault("partition", 1, 4, {kind: "primaries", grudge: {n1: ["n4"], n4: ["n1", "n5"], n5: ["n4"]}}),
  nemesis(0.1, "primaries", {n4: 1}), nemesis(1.5, "primaries", {n4: 1, n5: 2}), nemesis(4.1, "primaries", {n5: 2}),
];

/** The labels of the picture, one line per row. */
const rowsOf = page => page.$$eval("#picture .picture-row", rows => rows.map(row => [...row.querySelectorAll("text")].map(it => it.textContent).join(" | ")).join("\n"));
const textVersion = page => page.textContent("#picture details");
const barOf = (page, selector) => page.$eval(`#picture ${selector} rect`, ({x, width}) => ({left: x.baseVal.value, right: x.baseVal.value + width.baseVal.value}));

async function assertLabelsFit(page) {
  for (const width of [390, 800, 1280]) {
    await page.setViewportSize({width, height: 800});
    await page.waitForFunction(() => {
      const drawing = document.querySelector("#picture svg");
      return drawing.viewBox.baseVal.width === drawing.parentNode.clientWidth;
    });
    const problems = await page.$eval("#picture svg", drawing => {
      const frame = drawing.viewBox.baseVal;
      const labels = [...drawing.querySelectorAll("text")].map(it => [it.textContent, it.getBBox(), it.y.baseVal[0].value]);
      return labels.flatMap(([text, a, line], n) => [
        ...a.x < -1.5 || a.x + a.width > frame.width + 1 || line > frame.height ? [`${text} leaves the picture`] : [],
        ...labels.slice(0, n).filter(([, b, other]) => a.x < b.x + b.width && b.x < a.x + a.width && Math.abs(line - other) < 13).map(([other]) => `${text} overlaps ${other}`),
      ]);
    });
    assert.deepEqual(problems, [], `at ${width} px`);
  }
}

test("a stale read shows the fault, both leaders, the node of each answer, the gap and the value", async t => {
  const page = await open(t, reportOf([
    ...PARTITION, ...op(1, "n4", 0.5, 0.501, "write", 1), ...op(2, "n5", 2, 2.1, "write", 2), ...op(2, "n4", 2.645, 2.646, "read", null, 1),
    ...op(3, "n5", 2.2, 2.21, "write", 9, 9, "fail"), ...op(3, "n5", 2.4, 2.41, "write", 3, 3, "info"), ...op(1, "n5", 5, 5.1, "read", null, 2),
  ], ["--model", "register"]));
  const rows = await rowsOf(page);
  assert.match(rows, /^Fault \| partition: n4 cut off from n1, n5\nLeader \| n4 leads \(term 1\) \| n4 believes it leads \(term 1\) \| n5 leads \(term 2\)/);
  assert.match(rows, /n5 \| client 2 \| write 2, acknowledged at 2.100 s\n545 ms later\nn4 \| client 2 \| ✕ read → 1/);
  assert.match(await textVersion(page), /only be 1 from 0.501 s to 2.000 s.*only be 1 or 2 from.*only be 2 from 2.100 s to 2.400 s.*only be 2 or 3 from/);
  const [write, read] = [await barOf(page, ".contradicts"), await barOf(page, ".violation")];
  assert.equal(((read.left - write.right) / (write.right - write.left)).toFixed(2), "5.45");
  await assertLabelsFit(page);
  assert.ok(await page.$eval("#picture svg", it => it.getBoundingClientRect().bottom <= 800));
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({colorScheme});
    await assertAccessible(page);
  }
  await page.hover("#picture .violation rect");
  assert.match(await page.innerText(".picture-tip"), /Client 2: read → 1, answered by n4/);
  await page.press("#picture .violation", "Enter");
  await page.waitForFunction(() => location.hash.startsWith("#op=") && document.activeElement.closest("#timeline"));
});

test("microseconds beside a fault of seconds stay apart, and long or wide text stays in its place", async t => {
  const [older, newer] = ["日本語の値".repeat(60), "قيمة طويلة".repeat(30)];
  const page = await open(t, reportOf([
    ...PARTITION, ...op(1, "n4", 0.5, 0.50002, "write", older), ...op(2, "数据库".repeat(30), 3, 3.00002, "write", newer), ...op(3, "n4", 3.00005, 3.00007, "read", null, older),
  ], ["--model", "register"]));
  assert.ok((await barOf(page, ".violation")).left - (await barOf(page, ".contradicts")).right > 40);
  assert.match(await page.textContent("#picture"), /shortened.*30 µs later.*except in the grey columns/);
  await assertLabelsFit(page);
});

test("two holders are shown with their holds, the overlap and the release by a third client", async t => {
  const lock = (process, at, f, answer = null, key = "a") => op(process, "n1", at, at + 0.01, f, [key, null], [key, answer]);
  const page = await open(t, reportOf([
    ...lock(1, 0.5, "acquire", {lease_ms: 900, token: 1}), ...lock(7, 2, "acquire", {lease_ms: 900, token: 2}), ...lock(7, 2.2, "renew"), ...lock(1, 2.5, "release"),
    ...lock(5, 2.6, "acquire", {lease_ms: 900, token: 3}), ...lock(5, 2.63, "release"),
    ...lock(7, 2.55, "release", null, "b"), ...lock(8, 2.67, "acquire", {lease_ms: 900, token: 4}), ...lock(8, 3.3, "release"),
  ], ["--checker", "per-key-lock-safety"]));
  const text = await textVersion(page);
  assert.match(text, /Client 1 holds the lock from 0.510 s until its lease ends at 1.400 s/);
  assert.match(text, /Client 7 holds the lock from 2.010 s until its lease ends at 3.100 s/);
  assert.match(text, /Client 8 holds the lock from 2.680 s until its release at 3.300 s/);
  assert.match(await rowsOf(page), /client 1 .* release while another client holds the lock.*2 holders for 420 ms/s);
  assert.doesNotMatch(text, /lease_ms/);
  // Client 5 only released its own grant.
  assert.doesNotMatch(text + await page.innerText("#verdict"), /client 5/i);
  await assertLabelsFit(page);
});

test("a stale token is shown with the hold that had ended before its write", async t => {
  const lock = (process, at, f, value, answer = value) => op(process, "n1", at, at + 0.01, f, ["a", value], ["a", answer]);
  const page = await open(t, reportOf([
    ...lock(1, 0.5, "acquire", null, {lease_ms: 900, token: 1}), ...lock(2, 2, "acquire", null, {lease_ms: 900, token: 2}),
    ...lock(2, 2.1, "use", {token: 2}), ...lock(1, 2.5, "use", {token: 1}),
  ], ["--checker", "per-key-lock-safety"]));
  const text = await textVersion(page);
  assert.match(text, /Client 1 holds the lock from 0.510 s until its lease ends at 1.400 s/);
  assert.match(text, /Client 2 holds the lock from 2.010 s/);
});

const phase = (at, name) => nemesis(at, "phase", {phase: name});

test("the stall of a holder is drawn and named, if it outlasted the lease", async t => {
  const lock = (process, at, f, value, answer = value) => op(process, "n1", at, at + 0.01, f, value, answer);
  const pageWith = writes => open(t, reportOf([
    phase(0, "load"), ...lock(1, 0.5, "acquire", null, {lease_ms: 900, token: 1}), ...lock(1, 0.6, "renew", null, {lease_ms: 900}),
    ...writes.flatMap(at => lock(1, at, "write", {fenced: false, token: 1, value: at * 10})),
    ...lock(2, 2, "acquire", null, {lease_ms: 900, token: 2}), ...lock(2, 2.1, "write", {fenced: false, token: 2, value: 30}),
    ...lock(1, 2.5, "write", {fenced: false, token: 1, value: 33}), phase(3, "done"),
  ], ["--checker", "lock-safety"]));
  const page = await pageWith([]);
  assert.match(await page.innerText("#verdict"),
    /accepted, after a lock holder stalled[^]*Client 1 stalled from 0.610 s to 2.500 s, for longer than its lease of 900 ms. No other fault was injected./);
  assert.match(await rowsOf(page), /client 1 .*stalls for 1.89 s, longer than its lease.*✕ write 33 with token 1 \(fencing is off\)/);
  await page.click("#violations .opener");
  assert.doesNotMatch(await page.innerText("body"), /fenced/);
  await assertLabelsFit(page);
  await assertAccessible(page, "#picture");
  assert.doesNotMatch(await (await pageWith([1.2, 1.9])).innerText("body"), /stall/);
});

test("a stall is drawn before the release that freed another client's lock", async t => {
  const acquire = (process, at) => op(process, "n1", at, at + 0.01, "acquire", null, {lease_ms: 900, token: process});
  const page = await open(t, reportOf([
    phase(0, "load"), ...acquire(1, 0.5), ...op(1, "n1", 0.6, 0.61, "renew", null, {lease_ms: 900}), ...acquire(2, 2),
    ...op(1, "n1", 2.2, 2.21, "release", null), ...acquire(3, 2.3), phase(3, "done"),
  ], ["--checker", "lock-safety"]));
  assert.match(await page.innerText("#verdict"), /after a release by another client[^]*Client 1 stalled from 0.610 s to 2.200 s/);
  assert.match(await rowsOf(page), /client 1 .*stalls for 1.59 s/);
});

test("thousands of lost elements are grouped by the read that first missed them", async t => {
  const range = (from, length) => Array.from({length}, (_, n) => from + n);
  const adds = (from, length) => range(from, length).flatMap(n => op(0, "n1", n / 1000 - 0.0005, n / 1000, "add", n));
  const read = (at, elements) => op(1, "n2", at, at + 0.01, "read", null, elements);
  const page = await open(t, reportOf([
    ...adds(100, 1500), ...read(1.7, range(100, 1500)), ...fault("kill", 2, 3, {nodes: ["n1"]}), ...read(3.5, [100]), ...adds(4000, 600), ...read(6, [100]),
  ], ["--checker", "set-full"]));
  assert.match(await rowsOf(page), /n1 killed\nMissing \| 2,099 elements/);
  assert.match(await textVersion(page), /1,499 elements acknowledged from 0.101 s to 1.599 s, missing at 3.510 s.*600 elements acknowledged from 4.000 s to 4.599 s, missing at 6.010 s/);
  await assertLabelsFit(page);
});

test("a history without times or nodes shows the states of its model", async t => {
  const events = [...op(0, undefined, 0, 0, "enqueue", 1), ...op(0, undefined, 0, 0, "enqueue", 2), ...op(1, undefined, 0, 0, "dequeue", null, 2)];
  const page = await open(t, reportOf(events, ["--model", "fifo-queue"]));
  assert.match(await rowsOf(page), /Client 1 \| ✕ dequeue → 2\nValue .*\[1,? 2\]$/);
  assert.match(await page.innerText("#picture"), /no times/);
  assert.doesNotMatch(await textVersion(page), /\d [mµn]?s\b/);
});

test("a lost queue element is drawn although the page's sample lacks its operations", async t => {
  const report = reportOf([
    ...op(0, "n1", 1, 1.1, "enqueue", 1), ...op(0, "n2", 2, 2.1, "enqueue", 2), ...op(0, "n1", 3, 3.1, "enqueue", 3, 3, "info"), ...op(1, "n3", 4, 4.1, "drain", null, [1]),
  ], ["--checker", "total-queue"]);
  writeFileSync(report, readFileSync(report, "utf8").replace(/(?<=id="data"[^>]*>)[^<]+/, json => {
    const data = JSON.parse(json);
    return JSON.stringify({...data, operations: {...data.operations, count: 1, sampled: true}}).replaceAll("<", "\\u003c");
  }));
  const page = await open(t, report);
  assert.match(await rowsOf(page), /Element 2 acknowledged at 2.100 s, never dequeued\nn2 \| client 0 \| enqueue 2/);
  assert.equal(await page.getAttribute("#picture .violation", "href"), "#t=4s");
});

const report = (at, job, attempt, node, state) => nemesis(at, "job", {job, attempt, node, state});

test("a lost job shows its submission, each attempt on its worker, the fault and the final list", async t => {
  const page = await open(t, reportOf([
    ...op(0, "api-1", 1, 1.01, "submit", 17), report(1.1, 17, 1, "worker-1", "started"), report(1.3, 17, 1, "worker-1", "failed"),
    report(2, 17, 2, "worker-2", "started"), report(2.21, 17, 2, "worker-2", "died"), ...fault("kill", 2.2, 3, {nodes: ["worker-2"]}),
    ...op(0, "api-1", 4, 4.01, "pending", null, [5]),
  ], ["--checker", "jobs"]));
  const rows = await rowsOf(page);
  assert.match(rows, /^Fault \| worker-2 killed\napi-1 \| client 0 \| submit 17 \| pending lacks 17\n/);
  assert.match(rows, /worker-1 \| worker \| attempt 1: failed\nworker-2 \| worker \| attempt 2: died\nJob 17 \| ✕ never finished/);
  assert.match(await page.innerText("body"), /Acknowledged job was lost, after a kill of worker-2/);
  await assertLabelsFit(page);
  await assertAccessible(page);
});

test("a job that no client submitted is drawn without an operation", async t => {
  const page = await open(t, reportOf([
    ...op(0, "api-1", 1, 1.01, "submit", 1), report(1.1, 1, 1, "worker-1", "started"), report(1.2, 1, 1, "worker-1", "done"),
    report(2, 99, 2, "worker-2", "started"),
  ], ["--checker", "jobs"]));
  assert.equal(await rowsOf(page), "worker-2 | worker | ✕ attempt 1: never ended");
});

test("a run that did not recover shows the healing and the last success on each node", async t => {
  const page = await open(t, reportOf([
    ...op(0, "n2", 0.5, 0.6, "write", 1), ...op(1, "n10", 0.7, 0.8, "read", null, 1), ...fault("kill", 1, 2, {nodes: ["n10"]}),
    nemesis(3, "phase", {phase: "heal"}), nemesis(3.1, "phase", {phase: "recovery"}), ...op(0, "n2", 6, 6.1, "read", null, 1),
    ...[4, 5, 6].flatMap(at => op(1, "n10", at, at + 0.1, "read", null, null, "fail")),
    nemesis(7, "recovery", {recovered: false, seconds: 4, reason: "1 of 2 clients had no ok operation"}), nemesis(7, "phase", {phase: "done"}),
  ], ["--model", "register"]));
  assert.match(await rowsOf(page), /n10 killed\nHealing .*waiting for recovery\nn2 \| last success at 6.100 s\nn10 \| last success at 0.800 s, then none in 3 operations/);
  await assertLabelsFit(page);
});

test("twelve nodes that hardly served fit the first screen, and a button shows them all", async t => {
  const refused = Array.from({length: 240}, (_, n) => op(n % 12, `n${n % 12 + 1}`, 1 + n / 20, 1.01 + n / 20, "read", null, null, "fail"));
  const page = await open(t, reportOf([
    ...op(0, "n1", 0.5, 0.6, "write", 1), ...op(1, "n2", 0.7, 0.8, "read", null, 1), ...refused.flat(),
  ], ["--model", "register"]));
  assert.ok(await page.$eval("#picture svg", it => it.getBoundingClientRect().bottom <= 800));
  assert.match(await page.textContent("#picture"), /no success in 20 operations.*Showing \d+ of 12 nodes/);
  await page.click("#picture button");
  assert.equal(await page.locator("#picture .picture-row").count(), 12);
});

/** A run whose node n1 is killed from 2 s to 3 s. `outcomeOf` gets the node, the operation, the time and the number of the round. */
function restartedStore(outcomeOf, ending, plan = {}) {
  const rounds = Array.from({length: 90}, (_, n) => ["n1", "n2"].flatMap((node, client) => ["write", "read"].map((f, step) => {
    const at = 0.5 + n / 10 + step / 50, type = outcomeOf(node, f, at, n);
    const [call, answer] = op(client, node, at, at + 0.01, f, [node, f === "write" ? 1 : null], [node, 1], type);
    return [call, type === "ok" ? answer : {...answer, error: "503 read-only"}];
  })));
  return runReport({workload: "register", concurrency: 2, nodes: ["n1", "n2"], ...plan},
    [phase(0, "load"), ...rounds, fault("kill", 2, 3, {nodes: ["n1"]}), phase(5, "heal"), phase(5.05, "recovery"), ...ending, phase(10, "done")]);
}
const notRecovered = [nemesis(9.9, "recovery", {recovered: false, seconds: 4.8, reason: "reads succeeded, but no change did"})];

test("a node that serves only reads has a red row for its writes, from their last success on", async t => {
  const page = await open(t, restartedStore((node, f, at) => node === "n1" && at > 1.99 && (f === "write" || at < 3) ? "fail" : "ok", notRecovered));
  const rows = await rowsOf(page);
  assert.match(rows, /n1 \| write \| last success at 1.910 s, then none in 75 operations\nn1 \| read\nn2 \| last success/);
  assert.match(rows, /Outage \| ✕ writes on n1, until the end .*503 read-only/);
  assert.ok((await barOf(page, ".down")).left <= (await barOf(page, ".fault")).left);
  await assertLabelsFit(page);
  await assertAccessible(page, "#picture");
});

test("failures among successes stay visible, with their number", async t => {
  const page = await open(t, restartedStore((node, f, at, n) => node === "n1" && at > 3 && n % 2 ? "fail" : "ok", notRecovered));
  assert.match(await rowsOf(page), /n1 \| 44 of 88 operations failed after the healing\nn2 \| last success/);
  assert.equal(await page.locator("#picture .failed").count(), 33);
});

test("a run without a verdict shows the faults that it skipped", async t => {
  const skipped = [2.2, 2.6].map(at => ({...nemesis(at, "pause", {action: "install", id: at * 10, nodes: ["n1"]}, "skipped"), evidence: {reason: "n1 is down"}}));
  const recovered = nemesis(9.9, "recovery", {recovered: true, seconds: 0, reason: ""});
  const page = await open(t, restartedStore(() => "ok", [...skipped, recovered], {faults: ["kill", "pause"]}));
  assert.match(await rowsOf(page), /n1 killed\nSkipped \| pause skipped 2 times: n1 is down/);
  await assertLabelsFit(page);
  await assertAccessible(page, "#picture");
});

test("the level to check is shown as `promise`, beside a database's own `isolation`", async t => {
  const plan = {options: ["isolation=repeatable-read"], workload_options: ["isolation=serializable"], workload: "write-skew"};
  const page = await open(t, runReport(plan, [phase(0, "load"), op(0, "n1", 1, 1.1, "txn", [["r", 1, null]]), phase(2, "done")]));
  assert.match(await page.innerText("#verdict"), /isolation=repeatable-read, promise=serializable/);
});
