// Runs the trials of `eachCall`. Stormglass decides which ones there are.
"use strict";

const { CallSite, describeFailure } = require("./failure.js");
const { divertUncaught } = require("./uncaught.js");
const { pause, within } = require("./waiting.js");

// This guards against a process that never says stop. Stormglass has a lower limit.
const MAX_TRIALS = 10_000;
const VITEST_SKIP = "VITEST_PENDING";
const FULL_FORM = 'eachCall(body, { faults: "all" })';
const SPELLING = { succeeded: "block.succeeded", resets_only: 'eachCall(body, { faults: "reset" })' };
const TOO_OLD = "this stormglass program cannot choose the faults of `eachCall`; upgrade the program to the version of this package";
/** A driver can raise the error of a lost connection just after the body has ended. */
const LATE_ERROR_MS = 25;
/** After an uncaught error, the body may still release its connections. It may also wait for the callback that threw. */
const CLEAN_UP_MS = 1000;

/** @typedef {InstanceType<typeof import("./deployment.js").Span>} Span */
/** @typedef {(block: import("./types.js").TrialBlock) => unknown} Body */
/** @typedef {{span: Span, site: InstanceType<typeof CallSite>, body: Body, faults?: string}} Sweep */

/** @type {(error: any) => boolean} `instanceof` would count as the test's own check for our error. */
function maySwallow(error) {
  const kind = `${error?.name} ${error?.constructor?.name}`;
  if (/AssertionError|JestExtendError|ReferenceError|StormglassError/.test(kind)) return false;
  if (error?.matcherResult || error?.code === VITEST_SKIP) return false;
  return !Array.isArray(error?.errors) || error.errors.every(maySwallow);
}

class Trial {
  hasBlock = false;
  hasHung = false;
  /** @type {{error: any, isCrash?: boolean} | undefined} The first one, since it can cause the others. */
  failure;
  #isInBlock = false;
  #isStruck = false;
  #hasSucceeded = false;
  /** @type {unknown} */
  #error;
  #hasEnded = false;
  #noteCrash = () => {};
  #sweep;

  /** @param {Sweep} sweep */
  constructor(sweep) {
    this.#sweep = sweep;
  }

  /** @type {import("./uncaught.js").Report} */
  crash(cause, kind) {
    const { span, site } = this.#sweep;
    const { message } = describeFailure({ error: cause }, span.file);
    const error = site.error(`the process would have crashed with ${kind}: ${message}`);
    error.cause = cause;
    this.failure ??= { error, isCrash: true };
    this.#noteCrash();
  }

  /** @param {number} limitSeconds */
  async run(limitSeconds) {
    const { site } = this.#sweep;
    const crashed = new Promise((resolve) => {
      this.#noteCrash = () => resolve(undefined);
    });
    const body = this.#runBody();
    const work = Promise.race([body, crashed.then(() => within(CLEAN_UP_MS, body, () => {}))]);
    const abandon = () => {
      this.hasHung = true;
      this.failure ??= { error: site.error(`the trial did not end within ${Math.round(limitSeconds)} s`) };
    };
    // A timer without a limit would keep the runner alive after the test's timeout.
    await (limitSeconds === Infinity ? work : within(limitSeconds * 1000, work, abandon));
    this.#hasEnded = true;
    // Even without a fault, Node.js reports a rejection only in the next turn of the event loop.
    await pause(this.#isStruck ? LATE_ERROR_MS : 0);
  }

  async #runBody() {
    const { body, site } = this.#sweep;
    const block = (/** @type {() => any} */ action) => this.#block(action);
    Object.defineProperty(block, "succeeded", { get: () => this.#hasSucceeded });
    Object.defineProperty(block, "error", { get: () => this.#error });
    try {
      await body(/** @type {import("./types.js").TrialBlock} */ (block));
      if (this.#isInBlock) throw site.error("the trial has ended before its block; write `await block(…)`");
    } catch (error) {
      this.failure ??= { error };
    }
  }

  /** @param {() => any} action */
  async #block(action) {
    const site = new CallSite({ hasBlock: true });
    if (typeof action !== "function") throw site.error("`block` needs a function, as in block(() => transfer())");
    const { span, faults } = this.#sweep;
    this.#isInBlock = true;
    try {
      const entered = await this.#call(site, "block", { faults, spelling: SPELLING });
      // An older program ignores the field, and would pass the test with fewer faults.
      if (faults !== undefined && typeof entered.faults !== "string") throw site.error(TOO_OLD);
      this.hasBlock = true;
      const [result] = await Promise.allSettled([Promise.resolve().then(action)]);
      this.#hasSucceeded = result.status === "fulfilled";
      this.#error = result.status === "rejected" ? result.reason : undefined;
      const isSwallowed = result.status === "rejected" && maySwallow(result.reason);
      const error = isSwallowed ? describeFailure({ error: result.reason }, span.file).message : undefined;
      const left = await this.#call(site, "leave", { error }).catch((refusal) => {
        // The test's own error matters more. The end of the test repeats the refusal.
        if (result.status === "fulfilled" && !span.isSkipped()) throw refusal;
      });
      this.#isStruck = Boolean(left?.struck);
      if (result.status === "fulfilled") return result.value;
      if (this.#isStruck && isSwallowed) return undefined;
      throw result.reason;
    } finally {
      this.#isInBlock = false;
    }
  }

  /** @type {(site: InstanceType<typeof CallSite>, op: string, fields?: object) => Promise<any>} */
  #call(site, op, fields) {
    // An abandoned trial stops here for good, so that it does not disturb a later one.
    return this.#hasEnded ? new Promise(() => {}) : this.#sweep.span.call(site, op, fields);
  }
}

/**
 * Options that were ignored would pass the test with fewer faults.
 * @param {InstanceType<typeof CallSite>} site
 * @param {import("./types.js").EachCallOptions} options
 */
function chosenFaults(site, options) {
  const isObject = typeof options === "object" && options !== null;
  if (!isObject || Object.keys(options).some((name) => name !== "faults")) {
    throw site.error(`\`eachCall\` has only the option \`faults\`, as in ${FULL_FORM}`);
  }
  if (options.faults === undefined) return undefined;
  const names = [options.faults].flat();
  if (names.some((name) => typeof name !== "string")) {
    throw site.error('`faults` must be a string or an array of strings, such as "all" or ["reset", "outage"]');
  }
  return names.join(",");
}

/** @type {(span: Span, body: Body, options?: import("./types.js").EachCallOptions) => Promise<void>} */
async function eachCall(span, body, options = {}) {
  const site = new CallSite({ hasBlock: true });
  if (typeof body !== "function") throw site.error("`eachCall` needs a function, which gets `block`");
  const sweep = { span, site, body, faults: chosenFaults(site, options) };
  let trial = new Trial(sweep);

  const runTrials = async () => {
    const failures = [];
    let limitSeconds = Infinity;
    while (failures.length < MAX_TRIALS) {
      // An error between two trials fails the second one before its fault, so that Stormglass suspects the first.
      if (!trial.failure) await trial.run(limitSeconds);
      const { failure, hasBlock, hasHung } = trial;
      trial = new Trial(sweep);
      const lacksBlock = failures.length === 0 && !hasBlock;
      if (failure && (lacksBlock || failure.error?.code === VITEST_SKIP)) throw failure.error;
      if (span.isSkipped() && !failure) return;
      if (lacksBlock) throw site.error("`eachCall` tried nothing; mark the calls with `await block(() => …)`");
      failures.push(failure);
      const reported = failure && { ...describeFailure(failure, span.file), is_crash: failure.isCrash };
      const order = await span.call(site, "trial", { failure: reported, hung: hasHung });
      if (!order.again) {
        const shown = failures[order.failed ?? 0] ?? trial.failure;
        if (shown) throw shown.error;
        return;
      }
      limitSeconds = order.limit;
    }
    throw site.error(`stormglass has asked for more than ${MAX_TRIALS} trials`);
  };
  await divertUncaught(span, (error, kind) => trial.crash(error, kind), runTrials);
}

module.exports = { eachCall };
