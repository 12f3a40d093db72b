// Stormglass for Jest.
"use strict";

const { afterAll, afterEach, beforeAll, beforeEach, expect, test } = require("@jest/globals");
const { Deployments, SUITE_TARGET } = require("./lib/deployment.js");
const { CallSite, StormglassError, annotate, section } = require("./lib/failure.js");
const { announceSkip, whySkipped } = require("./lib/program.js");
const { createStorm } = require("./lib/storm.js");
const { UNLIMITED_MS, within } = require("./lib/waiting.js");

/** @typedef {import("./lib/types.js").Target} Target */

// JEST_WORKER_ID is also set without workers.
const isWorkerProcess = /jest-worker.*processChild/.test(process.argv[1]);

/** Jest's public way to see a test's errors is a custom environment, which each project would have to configure. */
function circus() {
  const key = Object.getOwnPropertySymbols(globalThis).find((symbol) => symbol.description === "JEST_STATE_SYMBOL");
  if (!key) throw new StormglassError("cannot read the state of Jest; use Jest 29 or 30 with its default `testRunner`");
  return Reflect.get(globalThis, key);
}

/** @returns {import("./lib/uncaught.js").RunnerListeners} */
function jestListeners() {
  return { process: circus().parentProcess, count: Infinity };
}

/**
 * @param {any[]} errors Jest's list for one test.
 * @param {any} first An error, or a pair of the error and the test's declaration.
 * @returns {import("./lib/failure.js").Failure | undefined}
 */
function failureOf(errors, first = errors[0]) {
  if (first === undefined) return undefined;
  const [error, origin] = Array.isArray(first) ? first : [first];
  return {
    error,
    origin,
    show(text) {
      // Jest rebuilds the message of `node:assert` from the compared values.
      const isRebuilt = error?.code === "ERR_ASSERTION";
      if (!isRebuilt && annotate(error, text)) return;
      const message = section(text).trim();
      errors.push({ message, stack: message });
    },
  };
}

/**
 * Jest calls hooks in the order of their declaration, but the block's own hooks may need the servers.
 * @param {Function} declare
 * @param {() => Promise<void>} hook
 */
function declareLast(declare, hook) {
  declare(hook, UNLIMITED_MS);
  const { hooks } = circus().currentDescribeBlock;
  const declared = hooks.at(-1);
  Promise.resolve().then(() => {
    hooks.splice(hooks.indexOf(declared), 1);
    hooks.push(declared);
  });
}

/** @param {any} item A test or a block. */
function skip(item) {
  item.mode = "skip";
  item.children?.forEach(skip);
}

/** Skips the tests and hooks of the file or block, once it has declared them. */
function skipBlock() {
  announceSkip();
  Promise.resolve(circus().currentDescribeBlock).then(skip);
}

/** @type {(target?: Target, options?: import("./lib/types.js").SuiteOptions) => object} */
function useStormglass(target, options = {}) {
  const adviceOnConcurrency = "concurrent tests need `stormTest(target).concurrent`";
  const runner = { isWorkerProcess, adviceOnConcurrency, listeners: jestListeners() };
  const deployments = new Deployments(target ?? SUITE_TARGET, options, runner);
  const file = expect.getState().testPath;
  if (whySkipped()) skipBlock();
  if (deployments.options.shared) {
    beforeAll(() => deployments.startShared(file), UNLIMITED_MS);
    declareLast(afterAll, () => deployments.stopShared());
  }
  /** @type {unknown[]} */
  let errors = [];
  let isKnownBug = false;
  beforeEach(async () => {
    errors = circus().currentlyRunningTest.errors;
    isKnownBug = circus().currentlyRunningTest.failing;
    await deployments.begin({ name: expect.getState().currentTestName, file });
  }, UNLIMITED_MS);
  declareLast(afterEach, async () => {
    const hasFailedAsExpected = isKnownBug && errors.length === 0;
    if (deployments.running) await deployments.end(deployments.running, failureOf(errors), { hasFailedAsExpected });
  });
  return createStorm(() => deployments.current());
}

/** @type {(target: Target, options?: import("./lib/types.js").SuiteOptions) => Function} */
function stormTest(target, options = {}) {
  if (target === undefined) throw new StormglassError("`stormTest` needs a target; for that of `globalSetup`, call `useStormglass()`");
  if (options.shared) throw new StormglassError("`shared` needs `useStormglass`");
  const deployments = new Deployments(target, options, { isWorkerProcess, listeners: jestListeners() });
  const file = expect.getState().testPath;

  /** @type {(declare: Function) => (name: string, body: Function, timeout?: number) => void} */
  const wrap = (declare) => (name, body, timeout) => {
    const site = new CallSite();
    const run = async () => {
      const span = await deployments.begin({ name, file });
      // Jest's timer would include the start, and would not end the deployment.
      const limitMs = timeout || Reflect.get(globalThis, Symbol.for("TEST_TIMEOUT_SYMBOL")) || circus().testTimeout;
      try {
        await within(limitMs, body({ storm: createStorm(() => span) }), () => {
          throw site.error(`Exceeded timeout of ${limitMs} ms for a test.`);
        });
      } catch (error) {
        await deployments.end(span, failureOf(declared.errors, [error, site.origin]));
        throw error;
      }
      await deployments.end(span);
    };
    declare(name, run, UNLIMITED_MS);
    const declared = circus().currentDescribeBlock.children.at(-1);
    if (whySkipped()) {
      announceSkip();
      skip(declared);
    }
  };
  return Object.assign(wrap(test), { concurrent: wrap(test.concurrent), only: wrap(test.only), skip: wrap(test.skip) });
}

module.exports = { StormglassError, stormTest, useStormglass };
