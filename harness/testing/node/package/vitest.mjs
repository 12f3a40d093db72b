// Stormglass for Vitest, which exists only as an ES module.

import { isMainThread } from "node:worker_threads";
import { beforeAll, beforeEach, expect, test } from "vitest";
import { Deployments, SUITE_TARGET } from "./lib/deployment.js";
import { annotate } from "./lib/failure.js";
import { announceSkip, whySkipped } from "./lib/program.js";
import { createStorm } from "./lib/storm.js";
import { UNLIMITED_MS } from "./lib/waiting.js";

export { StormglassError } from "./lib/failure.js";

const ADVICE = "concurrent tests need `stormTest(target)` without `shared`";
// Vitest ignores an uncaught error if the process has a second listener.
const LISTENERS = { process, count: 1 };

/** @typedef {import("./lib/types.js").SuiteOptions} SuiteOptions */
/** @typedef {import("./lib/types.js").Target} Target */

/** Vitest 4.1 has moved this function. A literal name would be resolved also where the old module is gone. */
async function importGetCurrentSuite(oldModule = "vitest/suite") {
  const { TestRunner } = await import("vitest");
  const { getCurrentSuite } = TestRunner ?? (await import(oldModule));
  return getCurrentSuite;
}

const getCurrentSuite = whySkipped() ? await importGetCurrentSuite() : undefined;

/** Skips the tests of the file or block before they begin, so that its `beforeAll` hooks do not run either. */
function skipBlock() {
  /** @type {any[]} */
  const tasks = getCurrentSuite().tasks;
  const skip = (/** @type {any} */ task) => {
    const declared = task.type === "collector" ? task.suite : task;
    declared.mode = "skip";
    return task;
  };
  tasks.forEach(skip);
  // The block can declare more tests at any time, also after an `await`.
  tasks.push = (...added) => Array.prototype.push.apply(tasks, added.map(skip));
}

/**
 * @param {Target | undefined} target
 * @param {SuiteOptions} options
 * @param {string} [adviceOnConcurrency]
 */
function declare(target, options, adviceOnConcurrency) {
  const runner = { isWorkerProcess: isMainThread, adviceOnConcurrency, listeners: LISTENERS };
  const deployments = new Deployments(target ?? SUITE_TARGET, options, runner);
  if (whySkipped()) {
    announceSkip();
  } else if (deployments.options.shared) {
    beforeAll(async () => {
      await deployments.startShared(expect.getState().testPath);
      // Vitest calls this after the `afterAll` hooks, whichever order is configured for those.
      return () => deployments.stopShared();
    }, UNLIMITED_MS);
  }
  return deployments;
}

/** @type {(task: any) => string} */
function fullName(task) {
  return task.suite ? `${fullName(task.suite)} > ${task.name}` : task.name;
}

/**
 * @param {InstanceType<typeof Deployments>} deployments
 * @param {InstanceType<typeof import("./lib/deployment.js").Span>} span
 * @param {{fails?: boolean, result: {pending: boolean}}} task
 */
async function endSkipped(deployments, span, task) {
  await span.discardFaults();
  try {
    await deployments.end(span);
  } catch (error) {
    // Vitest drops the errors of a test that has this mark.
    task.result.pending = false;
    task.fails = false;
    throw error;
  }
}

/**
 * @param {InstanceType<typeof Deployments>} deployments
 * @param {{task: any, onTestFinished: Function}} context
 */
function begin(deployments, { task, onTestFinished }) {
  // A test that is retried still has the errors of its earlier attempts.
  const earlierErrors = task.result?.errors?.length ?? 0;
  const beginning = deployments.begin({ name: fullName(task), file: task.file.filepath });
  // Unlike the teardown of a fixture, this also runs after another hook has failed.
  onTestFinished(async () => {
    const span = await beginning.catch(() => undefined);
    if (!span) return;
    if (task.result?.pending) return endSkipped(deployments, span, task);
    const error = task.result?.errors?.[earlierErrors];
    const show = (/** @type {string} */ text) => {
      error.message ??= "";
      annotate(error, text);
    };
    await deployments.end(span, error && { error, show }, { withdrawExcuse: () => void (task.fails = false) });
  }, UNLIMITED_MS);
  return beginning;
}

/** @type {(target?: Target, options?: SuiteOptions) => object} */
export function useStormglass(target, options = {}) {
  const deployments = declare(target, options, ADVICE);
  if (whySkipped()) skipBlock();
  /** @type {(context: any) => Promise<void>} */
  const beginTest = async ({ task, onTestFinished }) => {
    await begin(deployments, { task, onTestFinished });
  };
  beforeEach(beginTest, UNLIMITED_MS);
  return createStorm(() => deployments.current());
}

/** @type {(target?: Target, options?: SuiteOptions) => Function} */
export function stormTest(target, options = {}) {
  const deployments = declare(target, options, options.shared || !target ? ADVICE : undefined);
  // A fixture starts within the timeout of its first user, so this hook asks for it before the test does.
  /** @type {(context: {storm: unknown}) => void} */
  const request = ({ storm }) => void storm;
  beforeEach(request, UNLIMITED_MS);

  /** @type {(context: any, use: Function) => Promise<void>} */
  const storm = async ({ task, onTestFinished, skip }, use) => {
    const reason = whySkipped();
    if (reason) skip(reason);
    const span = await begin(deployments, { task, onTestFinished });
    await use(createStorm(() => span));
  };
  return test.extend({ storm });
}
