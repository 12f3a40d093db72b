// The table of all violations, its evidence, and the drawing of a transaction cycle.

import assert from "node:assert/strict";
import {existsSync} from "node:fs";
import {dirname, join} from "node:path";
import {test} from "node:test";

import {assertAccessible, open} from "./browser.js";
import {reportOf} from "./program.js";

/** An operation that begins at `ms` and succeeds 1 ms later. */
function op(ms, process, f, value, {request = f === "read" ? null : value, node = "n" + (process + 1)} = {}) {
  return [{time: ms * 1e6, process, type: "invoke", f, value: request}, {time: (ms + 1) * 1e6, process, node, type: "ok", f, value}];
}

/** Transactions that each miss the append of the next. */
function cycle(size) {
  const key = n => `ключ-${size}-${n % size}`;
  return Array.from({length: size}, (_, n) => op(size * 1000 + n * 2, n, "txn", [["r", key(n + 1), null], ["append", key(n), 1]])).flat();
}

async function openFirstRow(page) {
  await page.locator("#violations .opener").first().press("Enter");
  return page.locator("#violations .examples");
}

test("a row opens to the strongest stale read, with its nodes, argument and counterexample", async t => {
  const long = "古い値".repeat(100);
  const events = [op(1000, 0, "write", long), op(2000, 0, "write", 74, {node: "n5"}), op(2002, 0, "read", long), op(2546, 0, "read", long, {node: "n4"})];
  const report = reportOf(events.flat(), ["--model", "register"]), page = await open(t, report);
  assert.equal(await page.locator(".violation-kind").count(), 1, "the same defect is not repeated as not-linearizable");
  assert.match(await page.innerText(".violation-kind"), /Stale read.*\b2\b.*2\.003 s.*2\.547 s.*545 ms/s);
  assert.equal(await page.locator(".examples").count(), 0);

  const examples = await openFirstRow(page), text = await examples.innerText();
  assert.match(text, /Client 0's write of 74 was acknowledged, so every later read must return it or a newer value\./);
  assert.match(text, /Allowed values: 74\./);
  assert.match(text, /These 3 operations contradict each other.*Remove any one result and the contradiction is gone/);
  assert.deepEqual(await examples.locator("td:nth-child(3)").allInnerTexts(), ["n1", "n5", "n4"]);
  assert.equal(await examples.locator("td:nth-child(5) a").last().getAttribute("href"), "#op=6");
  assert.match(text, /Download just these operations: counterexample\.jsonl/);
  assert.ok(existsSync(join(dirname(report), await examples.locator("a[download]").getAttribute("href"))));

  assert.ok(!text.includes(long.slice(0, 90)));
  await examples.locator(".argument").getByText("show all").first().click();
  assert.ok((await examples.innerText()).includes(long));
  await assertAccessible(page);
  await page.setViewportSize({width: 390, height: 800});
  await page.waitForFunction(() => document.getElementById("violations").scrollWidth <= 390);
  await openFirstRow(page);
  assert.ok(await examples.isHidden());
});

test("forty overlaps of a lock are one row, and sentences have times instead of event numbers", async t => {
  const overlap = (_, n) => [[0, 7, "acquire"], [10, 8, "acquire"], [n === 30 ? 511 : 21, 7, "release"], [900, 8, "release"]]
    .flatMap(([ms, process, f]) => op(1000 * (n + 1) + ms, process, f, null));
  const page = await open(t, reportOf(Array.from({length: 40}, overlap).flat(), ["--checker", "lock-safety"]), {colorScheme: "dark"});
  assert.match(await page.locator(".violation-kind").innerText(), /\b40 .*1\.011 s.*40\.011 s.*500 ms/s);
  const examples = await openFirstRow(page);
  assert.match(await examples.innerText(), /Client 8 acquired the lock at 31\.011 s while client 7 still held it \(acquired at 31\.001 s/);
  await examples.getByRole("button", {name: "Next"}).click();
  assert.doesNotMatch(await examples.locator("table").innerText(), /31\.011 s/);
  await assertAccessible(page);
});

test("words in a value are not rewritten", async t => {
  const value = "see process 1 at event 0";
  const page = await open(t, reportOf([...op(670, 0, "add", value), ...op(11330, 1, "read", [])], ["--checker", "set"]));
  const text = await (await openFirstRow(page)).innerText();
  assert.ok(text.includes(`Element "${value}" was acknowledged at 0.671 s, but is missing from the final read at 11.331 s.`), text);
});

test("the attempts of a linearizability search are folded", async t => {
  const pending = [2, 3, 4, 5, 6].flatMap(process => op(3000, process, "write", process - 1)).map((event, n) => n % 2 ? {...event, time: 5e9} : event);
  // Values repeat and all later writes are open, so the violation has no simpler name.
  // Four reads agree against the last one, so the search has ended at the answer that is blamed.
  const agreeing = [3500, 3600, 3700, 3800].map(time => op(time, 0, "read", 2));
  const reads = [op(3200, 0, "read", 1), ...agreeing, op(4000, 1, "read", 1)];
  const events = [op(1000, 0, "write", 3), pending, ...reads];
  const examples = await openFirstRow(await open(t, reportOf(events.flat(), ["--model", "register"])));
  assert.match(await examples.locator("ol.argument").innerText(), /longest valid order.*Client 1's read 1 \(4\.000 s\) cannot be explained.*\d+ attempts$/s);
});

/** Runs in the page. Returns what is covered, cut off, or points to the wrong box. */
function layoutProblems(drawing) {
  const rects = selector => [...drawing.querySelectorAll(selector)].map(node => node.getBoundingClientRect());
  const distance = (a, b) => Math.max(a.left - b.right, b.left - a.right, a.top - b.bottom, b.top - a.bottom);
  const boxes = rects(".cycle-box"), parts = [...boxes, ...rects(".cycle-edge p")];
  return [
    drawing.scrollWidth > drawing.clientWidth && "too wide",
    ...parts.map((a, n) => parts.slice(0, n).some(b => distance(a, b) < -0.5) && `part ${n} is covered`),
    // A shaft stops short of its target by the length of the head.
    ...rects(".cycle-arrow").map((arrow, n) => Math.abs(distance(arrow, boxes[(n + 1) % boxes.length]) - 12) > 1 && `arrow ${n} misses`),
  ].filter(Boolean);
}

test("cycles of 2 to 30 transactions are readable at any width, and explain their arrows", async t => {
  const sizes = [2, 3, 5, 30], drawn = [];
  const page = await open(t, reportOf(sizes.flatMap(cycle), ["--workload", "append", "--opt", "isolation=serializable"]));
  const examples = await openFirstRow(page), drawing = examples.locator(".cycle-drawing");
  const text = await drawing.innerText();
  assert.match(text, /T2 client 1 on n2/);
  assert.match(text, /rw T1 observed the initial \(nil\) state of key "ключ-2-1", which T2 created/);
  assert.match(text, /depend on each other in a cycle.*ww\s+write–write.*wr\s+write–read.*rw\s+read–write/s);
  await assertAccessible(page);
  for (const width of [1280, 390]) {
    await page.setViewportSize({width, height: 800});
    for (const index of sizes.keys()) {
      await examples.locator("select").selectOption({index});
      assert.deepEqual(await drawing.evaluate(layoutProblems), [], `example ${index} at ${width} px`);
      drawn.push(await drawing.locator(".cycle-box").count());
    }
  }
  assert.deepEqual(drawn, [...sizes, ...sizes]);
});
