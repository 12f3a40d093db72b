// Measures the size and speed of the report on generated runs, and exits with 1 if a limit is exceeded.
//
//   npm ci --prefix results/tests/pages
//   node results/benches/report.mjs PROGRAM [DIR]
//
// The runs are kept in DIR (default: target/report-bench) and are reused.

/* global document, MutationObserver, requestAnimationFrame, WheelEvent */

import {execFileSync, spawnSync} from "node:child_process";
import {appendFileSync, existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync} from "node:fs";
import {createRequire} from "node:module";
import {join, resolve} from "node:path";
import {pathToFileURL} from "node:url";

const CLIENTS = 20, NODES = 5, STEP_NS = 600_000, REPEATS = 5, LOG_LINES = 5000, WINDOW_START_MS = 2000;
const [program, root = "target/report-bench"] = process.argv.slice(2);

/**
 * Register operations with failures, timeouts, ten faults and one stale read.
 * @param {string} file @param {number} operations
 */
function writeHistory(file, operations) {
  let seed = 7, index = 0, time = 0, text = "";
  const random = () => (seed = seed * 48271 % 2147483647) / 2147483647;
  const emit = (/** @type {object} */ event) => { text += JSON.stringify({index: index++, time: time += Math.ceil(random() * STEP_NS), ...event}) + "\n"; };
  const nemesis = {process: "nemesis", type: "info"}, period = operations / 20, values = new Map();
  /** @type {{process: number, completion?: object}[]} */
  const clients = Array.from({length: CLIENTS}, (_, process) => ({process}));
  writeFileSync(file, "");
  emit({...nemesis, f: "wall-clock", value: {unix_ms: 1_800_000_000_000}});
  emit({...nemesis, f: "phase", value: {phase: "load"}});
  for (let n = 0; n < operations; n++) {
    const phase = Math.floor(n / period + 0.5), faulty = phase % 2 === 1, id = (phase - 1) >> 1;
    if (n % period === period / 2) {
      const value = {action: faulty ? "install" : "heal", id, kind: "one", nodes: ["n" + (id % NODES + 1)]};
      emit({...nemesis, f: id % 2 ? "kill" : "pause", value, outcome: faulty ? "installed" : "healed"});
      emit({...nemesis, f: "primaries", value: {["n" + (phase % NODES + 1)]: phase}});
    }
    const client = clients[Math.floor(random() * CLIENTS)], key = "r" + Math.floor(n / 500), stale = n === 11 * period + 400;
    if (client.completion) emit(client.completion);
    const f = stale || random() < 0.5 ? "read" : "write", luck = stale ? 1 : random() * (faulty ? 1 : 10);
    const type = luck < 0.005 ? "info" : luck < 0.2 ? "fail" : "ok", {process} = client;
    emit({process, type: "invoke", f, value: [key, f === "write" ? n : null]});
    if (f === "write" && type === "ok") values.set(key, n);
    const value = [key, f === "write" ? n : stale || type !== "ok" ? null : values.get(key) ?? null];
    client.completion = {process, type, f, value, node: "n" + (process % NODES + 1), error: {ok: undefined, fail: "not-leader", info: "timeout"}[type]};
    if (type === "info") client.process += CLIENTS;
    if (text.length > 1e6) {
      appendFileSync(file, text);
      text = "";
    }
  }
  for (const {completion} of clients) if (completion) emit(completion);
  emit({...nemesis, f: "phase", value: {phase: "done"}});
  appendFileSync(file, text);
}

/** The logs are longer than a report holds. @param {string} run @param {number} durationNs */
function writeLogs(run, durationNs) {
  const nodes = Array.from({length: NODES}, (_, n) => "n" + (n + 1));
  let log = "", samples = "";
  for (let n = 1; n <= LOG_LINES; n++) {
    log += JSON.stringify({level: "info", caller: "raft/node.go:120", msg: "appended the entries that the leader sent", index: n}) + "\n";
    if (n % 5) continue;
    for (const node of nodes) samples += JSON.stringify({time: n * durationNs / LOG_LINES, bytes: {[node]: log.length}}) + "\n";
  }
  for (const node of nodes) {
    mkdirSync(join(run, "nodes", node), {recursive: true});
    writeFileSync(join(run, "nodes", node, "server.log"), log);
  }
  writeFileSync(join(run, "log-times.jsonl"), samples);
}

/** @param {number} operations */
function storedRun(operations) {
  const run = resolve(root, String(operations)), history = run + ".jsonl";
  if (existsSync(join(run, "log-times.jsonl"))) return run;
  mkdirSync(root, {recursive: true});
  writeHistory(history, operations);
  const check = spawnSync(program, ["check", history, "--model", "per-key-cas-register", "--out", run], {encoding: "utf8"});
  if (check.status !== 1) throw new Error(`the check did not find the stale read: ${check.error ?? check.stderr + check.stdout}`);
  renameSync(history, join(run, "history.jsonl"));
  writeLogs(run, operations * STEP_NS);
  return run;
}

/** A simulated run with a stale read and more than 100,000 messages. */
function simulatedRun() {
  const out = resolve(root, "messages"), run = join(out, "latest");
  if (existsSync(join(run, "report.html"))) return run;
  const flags = "--backend simulated --seed 1 -f partition:primaries -t 20s --bug raft.leader-reads-locally".split(" ");
  const found = spawnSync(program, ["run", "raft-kv", ...flags, "--out", out], {encoding: "utf8"});
  if (found.status !== 1) throw new Error(`the simulation did not find the stale read: ${found.error ?? found.stderr + found.stdout}`);
  return run;
}

/** Returns the number of messages in a report, the number left out, and the bytes that they take. @param {string} run */
function messagesIn(run) {
  const {messages} = JSON.parse(/id="data">(.*?)<\/script>/s.exec(readFileSync(join(run, "report.html"), "utf8"))?.[1] ?? "");
  /** @type {{messages: number, packed: unknown}[]} */
  const chunks = messages.chunks, sum = (/** @type {typeof chunks} */ some) => some.reduce((total, chunk) => total + chunk.messages, 0);
  if (sum(chunks) < 100_000) throw new Error(`the simulation sent only ${sum(chunks)} messages`);
  return {total: sum(chunks), missing: sum(chunks.filter(chunk => !chunk.packed)), bytes: JSON.stringify(messages).length};
}

/** Returns the milliseconds taken, including reading the history. @param {string} run */
function writeReport(run) {
  const began = performance.now();
  execFileSync(program, ["report", run]);
  return performance.now() - began;
}

/**
 * Runs in the page. Zooms the timeline by `deltaY`, if given, and returns when the next frame began and was painted.
 * @param {number} deltaY
 */
function nextFrame(deltaY) {
  return new Promise(done => {
    requestAnimationFrame(() => {
      const began = performance.now(), {port1, port2} = new MessageChannel();
      port1.onmessage = () => done({began, painted: performance.now()});
      port2.postMessage(null);
    });
    if (deltaY) document.querySelector("canvas.view")?.dispatchEvent(new WheelEvent("wheel", {deltaY, ctrlKey: true, clientX: 700}));
  });
}

/** A new window first loads the browser's own pages, which would compete for the cores. @param {any} browser */
async function idleWindow(browser) {
  const page = await browser.newPage({viewport: {width: 1280, height: 800}});
  await page.waitForTimeout(WINDOW_START_MS);
  return page;
}

/** @param {any} browser @param {string} run */
async function openReport(browser, run) {
  const page = await idleWindow(browser);
  await page.addInitScript(`window.firstFrame = new Promise(done => addEventListener("DOMContentLoaded", () => done((${nextFrame})(0))))`);
  await page.goto(pathToFileURL(join(run, "report.html")).href);
  const {painted} = await page.evaluate("firstFrame");
  await page.waitForSelector("html[data-ready]:not([data-errors])", {state: "attached"});
  return {page, painted};
}

/** Returns when the diagram had been painted with its cause. @param {any} browser @param {string} run */
async function openCause(browser, run) {
  const page = await idleWindow(browser);
  const ready = () => new Promise(done => new MutationObserver(done).observe(document, {subtree: true, attributeFilter: ["data-ready"]}));
  await page.addInitScript(`window.causeFrame = (${ready})().then(() => (${nextFrame})(0))`);
  await page.goto(pathToFileURL(join(run, "report.html")).href + "#messages");
  const {painted} = await page.evaluate("causeFrame");
  await page.waitForSelector("html:not([data-errors]) #messages .is-wrong[aria-selected=true]");
  await page.close();
  return painted;
}

/** Zooms from the whole run to single operations and back, with the timeline and all charts in the window. @param {any} page */
async function zoomSteps(page) {
  await page.setViewportSize({width: 1280, height: 2000});
  await page.press("canvas.view", "Home");
  await page.evaluate(() => document.getElementById("timeline")?.scrollIntoView());
  for (let n = 0; n < 5; n++) await page.evaluate(nextFrame, 0);
  const steps = [];
  for (let n = 0; n < 100; n++) {
    const {began, painted} = await page.evaluate(nextFrame, n % 50 < 25 ? -120 : 120);
    steps.push(painted - began);
  }
  return steps;
}

/** @param {number[]} numbers @param {number} share */
function percentile(numbers, share) {
  return [...numbers].sort((a, b) => a - b)[Math.ceil(share * numbers.length) - 1];
}

/** @param {string} name @param {number} value @param {number} limit @param {string} unit */
function print(name, value, limit, unit) {
  console.log(`${name.padEnd(42)}${value.toFixed(1).padStart(7)} ${unit}  (limit ${limit}${value < limit ? "" : ", exceeded"})`);
  if (!(value < limit)) process.exitCode = 1;
}

if (!program) {
  console.error("usage: node results/benches/report.mjs PROGRAM [DIR]");
  process.exit(2);
}
const run = storedRun(100_000);
print("100,000 operations: written, median", percentile(Array.from({length: REPEATS}, () => writeReport(run)), 0.5), 300, "ms");
const simulated = simulatedRun();
writeReport(simulated);
const {total, missing, bytes} = messagesIn(simulated), messages = total.toLocaleString("en-US") + " messages";
print(messages + ": added to the report", bytes / 1e6, 3, "MB");
print(messages + ": left out", missing, 1, "  ");

// The browser and its driver are those of the page tests.
const {chromium} = createRequire(new URL("../tests/pages/", import.meta.url))("playwright-core");
const search = "command -v chromium || command -v chromium-browser || command -v google-chrome";
const executablePath = process.env.STORMGLASS_BROWSER ?? execFileSync("sh", ["-c", search], {encoding: "utf8"}).trim();
const browser = await chromium.launch({executablePath, args: ["--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND"]});
try {
  const paints = [], steps = [];
  for (let n = 1; n <= REPEATS; n++) {
    const {page, painted} = await openReport(browser, run);
    paints.push(painted);
    if (n === REPEATS) steps.push(...await zoomSteps(page));
    await page.close();
  }
  print("100,000 operations: painted, median", percentile(paints, 0.5), 800, "ms");
  print("100,000 operations: zoom step, 95th of 100", percentile(steps, 0.95), 25, "ms");
  const causes = [];
  for (let n = 0; n < REPEATS; n++) causes.push(await openCause(browser, simulated));
  print(messages + ": cause painted, median", percentile(causes, 0.5), 1000, "ms");
} finally {
  await browser.close();
}

const large = storedRun(1_000_000);
writeReport(large);
print("1,000,000 operations: size", statSync(join(large, "report.html")).size / 1e6, 12, "MB");
