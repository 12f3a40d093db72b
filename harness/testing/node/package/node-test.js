// Stormglass for the test runner of Node.js.
"use strict";

const { AsyncResource, executionAsyncResource } = require("node:async_hooks");
const { after, before, beforeEach } = require("node:test");
const { promisify } = require("node:util");
const { Deployments } = require("./lib/deployment.js");
const { StormglassError, annotate, section } = require("./lib/failure.js");
const { whySkipped } = require("./lib/program.js");
const { createStorm } = require("./lib/storm.js");

// It must see the tests from their declaration on.
const skips = whySkipped() ? require("./lib/node-test-skips.js") : undefined;

const HOOK = { timeout: Infinity };
const RUNNER = {
  isWorkerProcess: process.env.NODE_TEST_CONTEXT !== undefined,
  adviceOnConcurrency: "concurrent tests need `await stormglass(t, target)`",
  // This runner fails a test for an uncaught error even if the application listens too.
  listeners: { process, count: Infinity },
};

/** @type {WeakMap<object, string | undefined>} The tests that have called `skip`. */
const skipReasons = new WeakMap();

/** Adds a hook to the file, whichever block is running. */
const afterFile = AsyncResource.bind((/** @type {() => void} */ hook) => after(hook));

/** @typedef {import("./lib/types.js").Target} Target */
/** @typedef {any} Context A `TestContext`. Its declared type lacks `error`. */

/** @param {Context} t */
function fileOf(t) {
  return t?.filePath ?? process.argv[1] ?? "";
}

/**
 * @param {Context} t
 * @param {any} reported The runner wraps what the test has thrown.
 * @param {Error} origin
 * @returns {import("./lib/failure.js").Failure}
 */
function failureOf(t, reported, origin) {
  const isWrapped = reported.code === "ERR_TEST_FAILURE";
  const error = isWrapped ? reported.cause : reported;
  return {
    error,
    origin,
    mayBeIgnored: isWrapped && reported !== t.error,
    show(text) {
      if (isWrapped) annotate(reported, text);
      // A timeout is only a string, and a subtest has been reported already.
      const isShown = reported === t.error && annotate(error, text);
      if (!isShown) t.diagnostic(section(text).trim());
    },
  };
}

/**
 * The runner calls hooks in the order of their declaration, and skips the rest after an error.
 * The test's own hooks close its clients, so they must run before the servers stop or `finish` throws.
 * @param {Context} t
 * @param {(error?: unknown) => Promise<void>} finish
 */
function afterOtherHooks(t, finish) {
  const register = t.after.bind(t);
  let newest = 0;
  const moveToEnd = () => {
    newest += 1;
    const position = newest;
    register(() => (position === newest ? finish() : undefined), HOOK);
  };
  /** @type {(hook: Function, options?: object) => void} */
  t.after = (hook, options) => {
    const takesCallback = hook.length > 1;
    const run = takesCallback ? promisify(hook) : hook;
    const guarded = async () => {
      try {
        await run.call(t, t);
      } catch (error) {
        await finish(error);
        throw error;
      }
    };
    register(guarded, options);
    moveToEnd();
  };
  moveToEnd();
}

/**
 * Since Node.js 22, a skipped test cannot fail the run. So the runner learns of a skip only after the test is judged.
 * @param {Context} t
 */
function deferSkip(t) {
  const skip = t.skip.bind(t);
  t.skip = (/** @type {string | undefined} */ reason) => void skipReasons.set(t, reason);
  // With several deployments, only the first has the runner's own `skip`, and it ends last.
  return () => skipReasons.has(t) && skip(skipReasons.get(t));
}

/**
 * No public call takes back a `todo`. But `t.todo` calls a method of the runner's own class, which its hooks extend.
 * @param {Context} t
 * @param {object} hook
 */
function withdrawTodo(t, hook) {
  const methods = Object.getPrototypeOf(Object.getPrototypeOf(hook) ?? {});
  if (!methods || !Object.hasOwn(methods, "todo")) return;
  const { todo } = methods;
  methods.todo = function () {
    this.isTodo = false;
  };
  try {
    t.todo();
  } finally {
    methods.todo = todo;
  }
}

/**
 * @param {InstanceType<typeof Deployments>} deployments
 * @param {Context} t
 */
async function begin(deployments, t) {
  const beginning = deployments.begin({ name: t.fullName ?? t.name, file: fileOf(t) });
  /** @type {unknown} */
  let subtestError;
  t.afterEach((/** @type {Context} */ subtest) => {
    subtestError ??= subtest.error;
  });
  const applySkip = deferSkip(t);
  // The test can time out during the start, so the hook must exist before that ends.
  afterOtherHooks(t, async (hookError) => {
    const hook = executionAsyncResource();
    const withdrawExcuse = () => withdrawTodo(t, hook);
    const test = await beginning.catch(() => undefined);
    const error = t.error ?? subtestError ?? hookError;
    const failure = error ? failureOf(t, error, deployments.site.origin) : undefined;
    if (skipReasons.has(t) && !failure) await test?.discardFaults();
    const note = (/** @type {string} */ text) => t.diagnostic(text);
    if (test) await deployments.end(test, failure, { warn: note, inform: note, withdrawExcuse });
    if (!failure) applySkip();
  });
  const test = await beginning;
  test.isSkipped = () => skipReasons.has(t);
  return test;
}

/** @param {InstanceType<typeof Deployments>} deployments */
async function stopShared(deployments) {
  try {
    await deployments.stopShared();
  } catch (error) {
    // Node.js 22 exits with 0 after an error in the hook of a block. Without `--test`, it also ignores that of a file.
    process.exitCode = 1;
    afterFile(() => {
      throw deployments.site.error("a shared deployment has failed at its stop; see the error of its block");
    });
    throw error;
  }
}

/** @type {(t: Context, target: Target, options?: import("./lib/types.js").SuiteOptions) => Promise<object>} */
async function stormglass(t, target, options = {}) {
  if (typeof t?.after !== "function") {
    throw new StormglassError('the first argument must be the context of a test, as in stormglass(t, "redis")');
  }
  if (options.shared) throw new StormglassError("`shared` needs `useStormglass`, outside the tests");
  const reason = whySkipped();
  if (reason) {
    skips?.skipTest(t, reason);
    throw new StormglassError(reason);
  }
  const test = await begin(new Deployments(target, options, RUNNER), t);
  // A test that has timed out during the start must not go on to inject faults.
  t.signal.throwIfAborted();
  return createStorm(() => test);
}

/** @type {(target: Target, options?: import("./lib/types.js").SuiteOptions) => object} */
function useStormglass(target, options = {}) {
  const deployments = new Deployments(target, options, RUNNER);
  const reason = whySkipped();
  if (reason) skips?.skipBlock(reason);
  if (options.shared) {
    before((t) => deployments.startShared(fileOf(t)), HOOK);
    // This comes after the hooks that the block declares below, since those may need the servers.
    Promise.resolve().then(() => after(() => stopShared(deployments), HOOK));
  }
  let runningName = "";
  beforeEach(async (/** @type {Context} */ t) => {
    // Subtests inherit this hook, but are part of their test.
    if (deployments.running && t.fullName?.startsWith(`${runningName} > `)) return;
    await begin(deployments, t);
    runningName = t.fullName;
  }, HOOK);
  return createStorm(
    () => deployments.current(),
    () => deployments.whenStarted(),
  );
}

module.exports = { StormglassError, stormglass, useStormglass };
