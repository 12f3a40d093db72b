// The message diagram and the state of the servers.

import assert from "node:assert/strict";
import {copyFileSync, readFileSync, writeFileSync} from "node:fs";
import {dirname, join} from "node:path";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {reportOf, scratch, stormglass} from "./program.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const ns = seconds => Math.round(seconds * 1e9);
const message = (time, node, to, type, text, more) => ({time: ns(time), event: "message", node, to, type, text, arrived: ns(time + 0.0003), ...more});
const event = (time, kind, node, more) => ({time: ns(time), event: kind, node, ...more});
const nemesis = (time, f, value, outcome) => ({time: ns(time), process: "nemesis", type: "info", f, value, outcome});

/** A write of 1, and a later read of `value`. */
const history = value => [
  nemesis(0, "phase", {phase: "load"}),
  {time: ns(2), process: 0, type: "invoke", f: "write", value: ["r4", 1]},
  {time: ns(2.01), process: 0, type: "ok", f: "write", value: ["r4", 1], node: "n1"},
  nemesis(1.9, "partition", {action: "install", id: 0, kind: "one", nodes: ["n3"]}, "installed"),
  {time: ns(8), process: 1, type: "invoke", f: "read", value: ["r4", null]},
  {time: ns(8.01), process: 1, type: "ok", f: "read", value: ["r4", value], node: "n3"},
  nemesis(10, "phase", {phase: "done"}),
];

const JOURNAL = [
  ...["n1", "n2", "n3"].map(node => event(0, "state", node, {state: {role: node === "n3" ? "leader" : "follower", term: "1"}})),
  event(1.95, "state", "n1", {state: {role: "leader", term: "2"}}),
  message(2, "client 0", "n1", "write", "r4 = 1"),
  message(2.001, "n1", "n2", "Append", "r4 = 1"),
  message(2.001, "n1", "n3", "Append", "r4 = 1", {arrived: undefined, lost: "partition"}),
  event(2.002, "fsync", "n2"),
  event(2.003, "state", "n1", {state: {"key r4": "1"}}),
  message(2.003, "n1", "client 0", "ok", ""),
  message(5, "n1", "n2", "Snapshot", MARKUP + " and more".repeat(50) + " the end", {arrived: ns(5.02)}),
  message(5.001, "n2", "n1", "Ack", "twice", {copy: true}),
  event(5.002, "log", "n1", {text: "decided to wait"}),
  ...[5.003, 5.004].map(time => message(time, "n1", "n2", "Heartbeat", "")),
  event(5.03, "crash", "n2", {text: "killed"}),
  event(5.04, "start", "n2"),
  message(8, "client 1", "n3", "read", "r4"),
  message(8.001, "n3", "client 1", "ok", "no value"),
  // Enough for three chunks.
  ...Array.from({length: 9000}, (_, n) => message(2.1 + n / 2000 + (n >= 5600 ? 0.2 : 0), "n1", "n2", "Gossip", "rumor " + n)),
];

function reportWith(events, entries) {
  const file = reportOf(events, ["--model", "per-key-cas-register"]), run = dirname(file);
  copyFileSync(join(run, "../history.jsonl"), join(run, "history.jsonl"));
  writeFileSync(join(run, "messages.jsonl"), entries.map((entry, id) => JSON.stringify({id, ...entry}) + "\n").join(""));
  assert.equal(stormglass(["report", run]).status, 0);
  return file;
}

let report;
const openRun = (t, options) => open(t, report ??= reportWith(history(null), JOURNAL), options);

/** Waits until the diagram has done all that it was asked for, and returns the texts of the matching elements. */
const texts = (page, selector) => page.evaluate(async selector => {
  await window.stormglass.diagram.drawn;
  return [...document.querySelectorAll("#messages " + selector)].map(it => it.textContent);
}, selector);
const text = async (page, selector) => (await texts(page, selector)).join("\n");
const range = page => page.evaluate(() => [window.stormglass.view.from, window.stormglass.view.to]);

async function zoomTo(page, from, to) {
  await page.evaluate(([from, to]) => window.stormglass.view.setRange(from, to), [from, to]);
  await page.waitForFunction(from => window.stormglass.diagram.times?.from.toFixed(3) === from.toFixed(3), from);
}

test("the diagram opens on the cause, with the rest folded and the state of each server", async t => {
  const page = await openRun(t);
  assert.equal(await page.evaluate(() => document.querySelector("#messages").previousElementSibling.querySelector(".picture") !== null), true);
  assert.deepEqual(await texts(page, ".heads b"), ["client 0", "client 1", "n1", "n2", "n3"]);
  assert.match(await text(page, ".is-anchor"), /client 0 → n1: write r4 = 1[^]*client 1 → n3: read r4/);
  assert.match(await text(page, "[aria-selected=true]"), /ok no value.*Violation Client 1 read/);
  assert.match(await text(page, ".is-fold"), /[\d,]{5} other messages, \d\.\d+ s/);
  assert.match(await text(page, ".is-fault"), /Fault began partition/);
  assert.match(await text(page, ".states li"), /n1 leaderterm 2key r4 1\n.*\nn3 leaderterm 1/);
  assert.deepEqual(await texts(page, ".states .is-topic"), ["key r4 1"]);
  assert.deepEqual(await range(page), [0, 10]);
  await assertAccessible(page);
});

test("the diagram follows the timeline, and names each fate and event in words", async t => {
  const page = await openRun(t, {width: 390, colorScheme: "dark"});
  await zoomTo(page, 4.95, 5.05);
  const rows = await text(page, ".step");
  for (const part of ["delayed: 20.0 ms", "duplicate", "n1 decided to wait", "n2 received Snapshot from n1", "n2 stopped: killed", "n2 started", "2 heartbeats"]) {
    assert.ok(rows.includes(part), `${part} is not in ${rows}`);
  }
  await page.click("#messages .is-crash");
  assert.match(await text(page, ".states .is-stopped"), /n2 running → down/);
  await page.check("#messages [type=checkbox]");
  assert.equal((await texts(page, ".is-message")).filter(row => row.includes("Heartbeat")).length, 2);
  await page.click("#messages .is-message:has-text('Snapshot')");
  assert.match(await text(page, ".entry-details"), /<img src=x.* the end.*sent at 5\.000000 s, arrived at 5\.020000 s/);
  assert.equal(await page.locator("#messages img").count(), 0);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  await assertAccessible(page);
  await page.click("#messages >> text=Back to the cause >> nth=0");
  assert.match(await text(page, "[role=status]"), /^The cause/);
  const [from, to] = await range(page);
  assert.ok(from < 2 && to > 8 && to < 10, "the timeline shows the cause too");
});

test("each move of a partition has a row, and the state names the nodes that are cut off by then", async t => {
  const around = (node, others) => ({[node]: others, ...Object.fromEntries(others.map(it => [it, [node]]))});
  const move = (time, grudge) => nemesis(time, "partition-move", {action: "move", id: 0, kind: "one", grudge}, "installed");
  const moves = [move(3, around("n1", ["n2", "n3"])), move(6, around("n2", ["n1", "n3"]))];
  const page = await open(t, reportWith([...history(null), ...moves], JOURNAL));
  const rows = ["began partition: n3", "moved partition: n1", "moved partition: n2"];
  assert.deepEqual(await texts(page, ".is-fault .fault"), rows.map(row => `Fault ${row} cut off`));
  assert.deepEqual(await texts(page, ".states .fault"), ["partition: n2 cut off"]);
  assert.deepEqual(await texts(page, ".states .is-leader b"), ["n1", "n3"]);
});

test("filters search the whole run, and a broadcast takes one row", async t => {
  const page = await openRun(t);
  await page.selectOption("#messages [aria-label=Type]", {label: "Append"});
  assert.deepEqual(await texts(page, ".is-message .label"), ["n1 → n2, n3: Append r4 = 1dropped to n3: partition"]);
  await page.selectOption("#messages [aria-label=Type]", "");
  await page.fill("#messages [type=search]", "RUMOR 4321");
  assert.deepEqual(await texts(page, ".is-dimmed .label"), ["n1 → n2: Gossip rumor 4321"]);
  await page.selectOption("#messages [aria-label='Server or client']", {label: "n3"});
  assert.match(await text(page, "[role=status]"), /^Nothing in the run matches/);
});

test("the keyboard moves the selection, marks what changed, and yields a link to the row", async t => {
  const page = await openRun(t);
  await zoomTo(page, 1.9, 2.05);
  for (const key of ["Home", "ArrowDown", "Enter"]) await page.press("#messages [role=listbox]", key);
  assert.match(await text(page, "[aria-selected=true] .entry-details"), /write r4 = 1/);
  assert.equal(await page.evaluate(() => window.stormglass.view.cursor), 2);
  await page.press("#messages [role=listbox]", "ArrowUp");
  assert.deepEqual(await texts(page, ".states li mark"), ["follower → leader", "1 → 2"]);
  assert.equal(new URL(page.url()).hash, "#entry=3");

  const linked = await openRun(t, {hash: "#entry=5000"});
  assert.match(await text(linked, "[aria-selected=true] .entry-details"), /Gossip rumor 4990/);
  await linked.waitForFunction(() => {
    const {top, bottom} = document.querySelector("#messages [aria-selected=true]").getBoundingClientRect();
    return top > 0 && bottom < innerHeight;
  });
});

test("a link into the timeline keeps the cause, and opening folds keeps the page small", async t => {
  const page = await openRun(t, {hash: "#from=3s&to=4s"});
  assert.match(await text(page, "[role=status]"), /^The cause/);
  assert.deepEqual(await range(page), [3, 4]);
  await page.evaluate(async () => {
    const {diagram} = window.stormglass;
    for (let n = 0; n < 7; n++) {
      document.querySelector("#messages-" + diagram.rows.find(row => row.is === "fold" && row.to - row.from > 1000).key).click();
      await diagram.drawn;
    }
  });
  assert.equal((await texts(page, ".is-dimmed")).length, 250);
});

test("the page says which messages it had no room for", async t => {
  const file = join(scratch(), "report.html"), html = readFileSync(report ??= reportWith(history(null), JOURNAL), "utf8");
  let chunk = 0;
  writeFileSync(file, html.replace(/"packed":\{[^}]*\}/g, packed => chunk++ === 1 ? '"packed":null' : packed));
  const page = await open(t, file, {hash: "#entry=5000"});
  assert.match(await text(page, ".notice"), /^4,0\d\d of 9,0\d\d messages are left out/);
  assert.match(await text(page, "[role=status]"), /Entry 5000 is left out/);
  assert.match(await text(page, ".is-fold"), /are left out of this page/);
});

test("a valid run with 25 servers, a service and no states has its diagram after the timeline", async t => {
  const entries = Array.from({length: 25}, (_, n) => message(1 + n / 1000, "n" + n, "lin-kv", "cas", `{"key":"r4","to":${n}}`));
  const page = await open(t, reportWith(history(1), entries), {width: 390});
  assert.equal(await page.locator("#timeline + #messages").count(), 1);
  assert.equal((await texts(page, ".heads b")).length, 26);
  assert.equal((await texts(page, ".is-message:not(.is-dimmed)")).length, 25);
  assert.ok(await page.isHidden("#messages .states"));
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
});

test("a broken invariant is at the top of the page and selected in the diagram, also in print", async t => {
  const sentence = "n3 won term 2 after n1 had done the same";
  const entries = [event(1.95, "fact", "n1", {text: "won term 2"}), event(1.96, "conflict", "n3", {text: sentence, after: [0]}), ...JOURNAL.slice(0, 20)];
  const page = await open(t, reportWith(history(null), entries));
  assert.match(await page.innerText(".key-facts"), /Broken invariant\s+At 1\.96\d* s, n3 won term 2 after/);
  await page.click("#verdict a[href='#messages']");
  await page.waitForFunction(() => document.activeElement.role === "listbox");
  assert.equal(await text(page, "[aria-selected=true] .label"), "Broken invariant " + sentence);
  await page.emulateMedia({media: "print"});
  assert.ok(await page.isVisible("#messages .is-conflict") && await page.isVisible("#messages .states") && await page.isHidden("#messages select >> nth=0"));
});
