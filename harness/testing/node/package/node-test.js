// Stormglass for the test runner of Node.js.
"use strict";

const { after, before, beforeEach } = require("node:test");
const { Deployments } = require("./lib/deployment.js");
const { StormglassError, annotate, section } = require("./lib/failure.js");
const { createStorm } = require("./lib/storm.js");

const HOOK = { timeout: Infinity };
const RUNNER = {
  isWorkerProcess: process.env.NODE_TEST_CONTEXT !== undefined,
  adviceOnConcurrency: "concurrent tests need `await stormglass(t, target)`",
};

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
    const guarded = async () => {
      try {
        await hook.call(t, t);
      } catch (error) {
        await finish(error);
        throw error;
      }
    };
    register(takesCallback ? hook : guarded, options);
    moveToEnd();
  };
  moveToEnd();
}

/**
 * @param {InstanceType<typeof Deployments>} deployments
 * @param {Context} t
 */
function begin(deployments, t) {
  const beginning = deployments.begin({ name: t.fullName ?? t.name, file: fileOf(t) });
  /** @type {unknown} */
  let subtestError;
  t.afterEach((/** @type {Context} */ subtest) => {
    subtestError ??= subtest.error;
  });
  // The test can time out during the start, so the hook must exist before that ends.
  afterOtherHooks(t, async (hookError) => {
    const test = await beginning.catch(() => undefined);
    const error = t.error ?? subtestError ?? hookError;
    const failure = error ? failureOf(t, error, deployments.site.origin) : undefined;
    if (test) await deployments.end(test, failure);
  });
  return beginning;
}

/** @type {(t: Context, target: string | URL, options?: import("./lib/types.js").SuiteOptions) => Promise<object>} */
async function stormglass(t, target, options = {}) {
  if (typeof t?.after !== "function") {
    throw new StormglassError('the first argument must be the context of a test, as in stormglass(t, "redis")');
  }
  if (options.shared) throw new StormglassError("`shared` needs `useStormglass`, outside the tests");
  const test = await begin(new Deployments(target, options, RUNNER), t);
  // A test that has timed out during the start must not go on to inject faults.
  t.signal.throwIfAborted();
  return createStorm(() => test);
}

/** @type {(target: string | URL, options?: import("./lib/types.js").SuiteOptions) => object} */
function useStormglass(target, options = {}) {
  const deployments = new Deployments(target, options, RUNNER);
  if (options.shared) {
    before((t) => deployments.startShared(fileOf(t)), HOOK);
    // This comes after the hooks that the block declares below, since those may need the servers.
    Promise.resolve().then(() => after(() => deployments.stopShared(), HOOK));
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
