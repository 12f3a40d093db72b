// Takes uncaught exceptions and unhandled rejections from the test runner while `eachCall` runs.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");

const KINDS = { uncaughtException: "an uncaught exception", unhandledRejection: "an unhandled rejection" };

/**
 * @typedef {object} RunnerListeners How a test runner listens for these errors.
 * @property {NodeJS.EventEmitter} process The real one, of which Jest gives its tests only a copy.
 * @property {number} count So many listeners of each event fail the test. Any further one is the application's.
 */

/** @typedef {(error: unknown, kind: string) => void} Report */

/** @type {RunnerListeners} */
const NO_RUNNER = { process, count: 0 };

/** @type {Set<Report>} One for each running `eachCall`. Concurrent tests share the process. */
const reports = new Set();
/** @type {AsyncLocalStorage<Report>} It cannot tell the trial, because a pool's connections outlive theirs. */
const origin = new AsyncLocalStorage();
/** @type {(() => void)[]} */
let restorers = [];

/** @type {Report} */
function distribute(error, kind) {
  const own = origin.getStore();
  // A connection that was opened before `eachCall` can belong to any test.
  const receivers = own && reports.has(own) ? [own] : reports;
  for (const report of receivers) report(error, kind);
}

/**
 * Returns the call that gives the event back.
 * @type {(runner: RunnerListeners, event: string, kind: string) => () => void}
 */
function takeOver({ process, count }, event, kind) {
  const suspended = /** @type {(() => void)[]} */ (process.rawListeners(event));
  // A process with a listener of its own does not crash.
  if (suspended.length > count) return () => {};
  const listener = (/** @type {unknown} */ error) => {
    const hasOwnListener = process.listenerCount(event) > 1;
    if (!hasOwnListener) distribute(error, kind);
  };
  process.on(event, listener);
  for (const other of suspended) process.off(event, other);
  return () => {
    for (const other of suspended.reverse()) process.prependListener(event, other);
    process.off(event, listener);
  };
}

/**
 * Sends the errors to `report` until `work` has ended, or the test has.
 * @param {InstanceType<typeof import("./deployment.js").Span>} span
 * @param {Report} report
 * @param {() => Promise<void>} work
 */
async function divertUncaught(span, report, work) {
  if (span.hasEnded) return work();
  if (reports.size === 0) {
    restorers = Object.entries(KINDS).map(([event, kind]) => takeOver(span.listeners ?? NO_RUNNER, event, kind));
  }
  reports.add(report);
  const stop = () => {
    const wasLast = reports.delete(report) && reports.size === 0;
    if (!wasLast) return;
    for (const restore of restorers) restore();
  };
  // After a timeout, `work` may never end.
  span.atEnd.push(stop);
  try {
    await origin.run(report, work);
  } finally {
    stop();
  }
}

module.exports = { divertUncaught };
