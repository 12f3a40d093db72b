// The calls of a test. They are documented in types.d.ts.
"use strict";

const { eachCall } = require("./each-call.js");
const { CallSite } = require("./failure.js");
const { retry } = require("./waiting.js");

const EVENTUALLY_MS = 30_000;
const OUTSIDE_TEST =
  "`inject` needs a running test, because each test begins with all faults healed; " +
  "call it in the test, or use `fault` with a block. Jest's concurrent tests need `stormTest(target).concurrent`";

/** @typedef {InstanceType<typeof import("./deployment.js").Span>} Span */

/**
 * @param {() => Span} current
 * @param {() => Span | Promise<Span>} whenStarted
 * @returns {import("./types.js").Storm}
 */
function createStorm(current, whenStarted = current) {
  /** @type {(op: string, fields?: object) => Promise<any>} */
  const call = async (op, fields) => {
    const site = new CallSite();
    const span = await whenStarted();
    return span.call(site, op, fields);
  };

  return {
    get nodes() {
      return [...current().nodes];
    },
    endpoint: (name) => call("address", { name }),
    address: async (name) => (await call("address", { name })).address,
    url: async (name) => (await call("address", { name })).url,

    eachCall: async (trial, options) => eachCall(current(), trial, options),

    async inject(text, options) {
      const span = current();
      const site = new CallSite();
      if (!span.isTest) throw site.error(OUTSIDE_TEST);
      const injected = await span.call(site, "inject", injection(site, text, options));
      return track(span, injected).handle;
    },

    /** @type {(text: string, ...rest: any[]) => Promise<any>} */
    async fault(text, ...rest) {
      const span = current();
      const site = new CallSite({ hasBlock: true });
      const block = rest.pop();
      if (typeof block !== "function") {
        throw site.error("`fault` needs a function as its last argument; use `inject` for a fault without a block");
      }
      const injected = await span.call(site, "inject", injection(site, text, rest[0]));
      const { handle, heal } = track(span, injected);
      let value;
      try {
        value = await block(handle);
      } catch (error) {
        span.aborted.set(injected.fault, error);
        // The test's own error matters more. The end of the test reports a process that has died.
        await heal(site, { aborted: true }).catch(() => {});
        throw error;
      }
      await heal(site, { aborted: span.isSkipped() });
      return value;
    },

    async heal() {
      await call("heal");
    },

    async recover() {
      await call("recover");
    },

    async verdict() {
      const { verdict, anomaly, text, report } = await call("verdict");
      return { valid: verdict === "valid", verdict, anomaly, text, report };
    },

    async eventually(check, { timeout = EVENTUALLY_MS } = {}) {
      const span = current();
      return retry(check, { timeout, site: new CallSite(), isAbandoned: () => span.hasEnded });
    },
  };
}

/**
 * Returns the handle of a fault, and the call that heals it and gives the handle its evidence.
 * @param {Span} span
 * @param {{fault: number, nodes: string[], evidence: any}} injected
 */
function track(span, { fault, nodes, evidence }) {
  /** @type {(site: InstanceType<typeof CallSite>, fields?: object) => Promise<void>} */
  const heal = async (site, fields) => {
    const healed = await span.call(site, "heal", { fault, ...fields });
    if (healed.evidence) Object.assign(handle, { nodes: healed.nodes, evidence: healed.evidence });
  };
  const handle = { nodes, evidence, heal: () => heal(new CallSite()) };
  return { handle, heal };
}

/**
 * Options that were ignored would inject the fault at the wrong moment.
 * @param {InstanceType<typeof CallSite>} site
 * @param {string} fault
 * @param {import("./types.js").FaultOptions} options
 */
function injection(site, fault, options = {}) {
  if (typeof fault !== "string") throw site.error('the fault must be a string, such as "kill@db"');
  if (typeof options !== "object" || Object.keys(options).some((name) => name !== "when")) {
    throw site.error('a fault has only the option `when`, as in { when: "after:call(COMMIT)" }');
  }
  return { fault, when: options.when };
}

module.exports = { createStorm };
