// Runs the trials of `eachCall`. Stormglass decides which ones there are.
"use strict";

const { CallSite, describeFailure } = require("./failure.js");
const { within } = require("./waiting.js");

// This guards against a process that never says stop. Stormglass has a lower limit.
const MAX_TRIALS = 10_000;
const VITEST_SKIP = "VITEST_PENDING";

/** @typedef {InstanceType<typeof import("./deployment.js").Span>} Span */
/** @typedef {(block: import("./types.js").Block) => unknown} Body */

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
  /** @type {{error: any} | undefined} */
  failure;
  #isInBlock = false;
  #hasEnded = false;
  #span;

  /** @param {Span} span */
  constructor(span) {
    this.#span = span;
  }

  /** @type {(body: Body, limitSeconds: number, site: InstanceType<typeof CallSite>) => Promise<void>} */
  async run(body, limitSeconds, site) {
    try {
      const work = body((action) => this.#block(action));
      const abandon = () => {
        this.hasHung = true;
        throw site.error(`the trial did not end within ${Math.round(limitSeconds)} s`);
      };
      // A timer without a limit would keep the runner alive after the test's timeout.
      await (limitSeconds === Infinity ? work : within(limitSeconds * 1000, work, abandon));
      if (this.#isInBlock) throw site.error("the trial has ended before its block; write `await block(…)`");
    } catch (error) {
      this.failure = { error };
    }
    this.#hasEnded = true;
  }

  /** @param {() => any} action */
  async #block(action) {
    const site = new CallSite({ hasBlock: true });
    if (typeof action !== "function") throw site.error("`block` needs a function, as in block(() => transfer())");
    this.#isInBlock = true;
    try {
      await this.#call(site, "block");
      this.hasBlock = true;
      const [result] = await Promise.allSettled([Promise.resolve().then(action)]);
      const isSwallowed = result.status === "rejected" && maySwallow(result.reason);
      const error = isSwallowed ? describeFailure({ error: result.reason }, this.#span.file).message : undefined;
      const left = await this.#call(site, "leave", { error }).catch((refusal) => {
        // The test's own error matters more. The end of the test repeats the refusal.
        if (result.status === "fulfilled" && !this.#span.isSkipped()) throw refusal;
      });
      if (result.status === "fulfilled") return result.value;
      if (left?.struck && isSwallowed) return undefined;
      throw result.reason;
    } finally {
      this.#isInBlock = false;
    }
  }

  /** @type {(site: InstanceType<typeof CallSite>, op: string, fields?: object) => Promise<any>} */
  #call(site, op, fields) {
    // An abandoned trial stops here for good, so that it does not disturb a later one.
    return this.#hasEnded ? new Promise(() => {}) : this.#span.call(site, op, fields);
  }
}

/** @type {(span: Span, body: Body) => Promise<void>} */
async function eachCall(span, body) {
  const site = new CallSite({ hasBlock: true });
  if (typeof body !== "function") throw site.error("`eachCall` needs a function, which gets `block`");
  const failures = [];
  let limitSeconds = Infinity;
  while (failures.length < MAX_TRIALS) {
    const trial = new Trial(span);
    await trial.run(body, limitSeconds, site);
    const { failure } = trial;
    const lacksBlock = failures.length === 0 && !trial.hasBlock;
    if (failure && (lacksBlock || failure.error?.code === VITEST_SKIP)) throw failure.error;
    if (span.isSkipped() && !failure) return;
    if (lacksBlock) throw site.error("`eachCall` tried nothing; mark the calls with `await block(() => …)`");
    failures.push(failure);
    const order = await span.call(site, "trial", { failure: failure && describeFailure(failure, span.file), hung: trial.hasHung });
    if (!order.again) {
      const shown = failures[order.failed ?? 0];
      if (shown) throw shown.error;
      return;
    }
    limitSeconds = order.limit;
  }
  throw site.error(`stormglass has asked for more than ${MAX_TRIALS} trials`);
}

module.exports = { eachCall };
