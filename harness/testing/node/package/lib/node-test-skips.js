// Skips tests of node:test where the program cannot run. No other machine loads this file.
//
// `t.skip()` stops neither the test nor its hooks, so this uses the runner's own objects. If a later runner hides
// them, the tests fail with the reason.
"use strict";

const { createHook } = require("node:async_hooks");
const { beforeEach } = require("node:test");

/** @type {any[]} The runner's tests, blocks and hooks. */
const created = [];
/** @type {Map<object, string>} */
const skippedBlocks = new Map();

/** @type {(item: any) => string | undefined} */
function inheritedReason(item) {
  const block = item.parentTest ?? item.parent;
  return block ? (skippedBlocks.get(block) ?? inheritedReason(block)) : undefined;
}

/** @param {any} item */
function watch(item) {
  created.push(item);
  const run = item.run;
  item.run = (/** @type {unknown[]} */ ...args) => {
    const reason = inheritedReason(item);
    if (reason) {
      item.fn = () => {};
      if (item.reportedType !== "suite") item.skip(reason);
    }
    return run.apply(item, args);
  };
}

createHook({
  init(_id, type, _trigger, resource) {
    if (type === "Test") watch(resource);
  },
}).enable();

/**
 * Skips the tests and hooks of the file or block that is being declared.
 * @param {string} reason
 */
function skipBlock(reason) {
  // A hook knows its block.
  beforeEach(() => {});
  skippedBlocks.set(created.at(-1)?.parentTest, reason);
}

/**
 * Skips a running test, which the caller must then end with an error.
 * @param {import("node:test").TestContext} t
 * @param {string} reason
 */
function skipTest(t, reason) {
  const test = created.find((item) => item.signal === t.signal);
  if (!test) return;
  t.skip(reason);
  test.fail = () => test.pass();
}

module.exports = { skipBlock, skipTest };
