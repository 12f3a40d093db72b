// The start, the tests and the stop of a system, independent of the runner.
"use strict";

const { acceptMessageCheck } = require("./catching.js");
const { CallSite, describeFailure, expectedErrors } = require("./failure.js");
const { Link } = require("./link.js");
const { commandLine, validate } = require("./options.js");
const { SuiteLink } = require("./suite/worker.js");
const { within } = require("./waiting.js");

const PROTOCOL = 1;
// This guards against a process that hangs. Stormglass has its own limits for recovery and checks.
const END_MS = 900_000;
/** Stands for the deployment of the global set-up. */
const SUITE_TARGET = Symbol("suite");

/**
 * Jest and Vitest put a heading above each call of `console`, and Jest adds the stack.
 * @param {string} text
 */
function printLine(text) {
  process.stderr.write(`${text}\n`);
}

/** The time in which calls belong together: one test, or the hooks of a shared deployment. */
class Span {
  hasEnded = false;
  isTest = false;
  name = "";
  /** In node:test, a skip throws nothing, so the block of a fault must ask. */
  isSkipped = () => false;
  /** @type {import("./uncaught.js").RunnerListeners | undefined} */
  listeners;
  /** @type {(() => void)[]} */
  atEnd = [];
  /** @type {Map<number, any>} The faults whose blocks an error has left, each with that error. */
  aborted = new Map();
  /** @type {Map<number, Error>} The errors that say that a fault did not happen, by the number of the complaint. */
  #complaints = new Map();
  /** @type {number[]} */
  #discarded = [];

  /**
   * @param {InstanceType<typeof Link | typeof SuiteLink>} link
   * @param {string[]} nodes
   * @param {string} file
   */
  constructor(link, nodes, file) {
    this.link = link;
    this.nodes = nodes;
    this.file = file;
  }

  /**
   * A test continues after its timeout. Its calls fail, so that it does not disturb the next one.
   * @param {InstanceType<typeof CallSite>} site
   * @param {string} op
   * @param {object} [fields]
   */
  async call(site, op, fields) {
    const answer = this.hasEnded ? {} : await this.link.ask(op, fields);
    if (this.hasEnded) throw site.error("the test has ended before this call; it has timed out, or lacks an `await`");
    if (answer.error === undefined) return answer.result;
    const error = site.error(answer.error);
    if (typeof answer.complaint === "number") {
      this.#complaints.set(answer.complaint, error);
      if (!site.hasBlock) acceptMessageCheck(error);
    }
    throw error;
  }

  expectedComplaints() {
    const caught = [...this.#complaints].filter(([, error]) => expectedErrors.has(error));
    return [...this.#discarded, ...caught.map(([number]) => number)];
  }

  /** A fault that has met no traffic must not fail a skipped test. The second call takes that complaint. */
  async discardFaults() {
    if (this.hasEnded) return;
    await within(END_MS, this.link.ask("heal", { aborted: true }), () => ({}));
    /** @type {import("./link.js").Answer} */
    const { complaint } = await within(END_MS, this.link.ask("heal"), () => ({}));
    this.#discarded = [...this.#complaints.keys()].concat(complaint ?? []);
  }

  /** @param {any} error */
  faultsAbortedBy(error) {
    const faults = [];
    for (const [fault, thrown] of this.aborted) {
      // Vitest keeps only a copy of an error, and turns another value into a message.
      const isCopy = error?.stack ? thrown?.stack === error.stack : String(thrown) === error?.message;
      if (thrown === error || isCopy) faults.push(fault);
    }
    return faults;
  }

  /**
   * @param {"end" | "stop"} op
   * @param {object} [fields]
   * @returns {Promise<{passed: boolean, text: string, excusable?: boolean, warnings?: string[], summary?: string | null}>}
   */
  async conclude(op, fields) {
    this.hasEnded = true;
    for (const step of this.atEnd) step();
    const silence = () => ({ error: `stormglass did not answer \`${op}\` within ${END_MS / 1000} s` });
    const answer = await within(END_MS, this.link.ask(op, fields), silence);
    return answer.result ?? { passed: false, excusable: false, text: answer.error };
  }
}

/** What one declaration in a test file deploys: a system for each test, or one for all. */
class Deployments {
  site = new CallSite();
  /** @type {Span | undefined} */
  shared;
  /** @type {Span | undefined} Only known if the tests run one at a time. */
  running;
  #isBusy = false;
  /** @type {Promise<Span> | undefined} */
  #starting;

  /**
   * @param {import("./types.js").Target | symbol} target
   * @param {import("./types.js").SuiteOptions} options
   * @param {object} runner
   * @param {boolean} runner.isWorkerProcess
   * @param {string} [runner.adviceOnConcurrency] It forbids concurrent tests.
   * @param {import("./uncaught.js").RunnerListeners} [runner.listeners]
   */
  constructor(target, options, runner) {
    if (target !== SUITE_TARGET) validate(target, options);
    else if (Object.keys(options).length > 0) throw this.site.error("options need a target; name one, or give them to `globalSetup`");
    this.target = target;
    this.options = target === SUITE_TARGET ? { shared: true } : options;
    this.adviceOnConcurrency = runner.adviceOnConcurrency;
    this.listeners = runner.listeners;
    this.watch = runner.isWorkerProcess ? [process.ppid] : [];
  }

  /** @param {string} file */
  async #start(file) {
    const target = typeof this.target === "function" ? await this.target() : this.target;
    let link;
    try {
      link = target === SUITE_TARGET ? new SuiteLink() : new Link(commandLine(target, this.options, file));
    } catch (error) {
      throw this.site.error(/** @type {Error} */ (error).message);
    }
    const answer = await link.ask("start", { protocol: PROTOCOL, watch: this.watch });
    if (answer.error === undefined) return new Span(link, answer.result.nodes, file);
    await link.close();
    throw this.site.error(answer.error);
  }

  /** @param {string} file */
  async startShared(file) {
    this.#starting = this.#start(file);
    this.shared = await this.#starting;
  }

  async stopShared() {
    // The start has reported its own error.
    await this.#starting?.catch(() => {});
    this.#starting = undefined;
    const shared = this.shared;
    if (!shared) return;
    this.shared = undefined;
    const outcome = await shared.conclude("stop");
    await shared.link.close();
    if (!outcome.passed) throw this.site.error(outcome.text);
  }

  /** @param {{name: string, file: string}} test */
  async begin({ name, file }) {
    if (this.#isBusy && this.adviceOnConcurrency) {
      throw this.site.error(`another test is using this \`storm\`; ${this.adviceOnConcurrency}`);
    }
    this.#isBusy = true;
    let system;
    try {
      system = this.options.shared ? this.shared : await this.#start(file);
      if (!system) throw this.site.error("the shared deployment is not running; declare it in this file or block");
      await system.call(this.site, "begin", { name });
    } catch (error) {
      this.#isBusy = false;
      if (!this.options.shared) await system?.link.close();
      throw error;
    }
    this.running = new Span(system.link, system.nodes, file);
    this.running.isTest = true;
    this.running.name = name;
    this.running.listeners = this.listeners;
    return this.running;
  }

  /**
   * Throws if Stormglass fails a test that the runner may pass.
   * @param {Span} test
   * @param {import("./failure.js").Failure} [failure]
   * @param {object} [runner]
   * @param {(text: string) => void} [runner.warn]
   * @param {(text: string) => void} [runner.inform]
   * @param {() => void} [runner.withdrawExcuse] Keeps the mark of a known bug from hiding this failure.
   * @param {boolean} [runner.hasFailedAsExpected] The runner has accepted the test's error, and discarded it.
   */
  async end(test, failure, { warn = console.warn, inform = printLine, withdrawExcuse, hasFailedAsExpected } = {}) {
    if (test.hasEnded) return;
    const stop = !this.options.shared;
    const described = failure && { ...describeFailure(failure, test.file), during: test.faultsAbortedBy(failure.error) };
    const outcome = await test.conclude("end", { failure: described, stop, expected: test.expectedComplaints() });
    if (stop) await test.link.close();
    this.running = undefined;
    this.#isBusy = false;
    for (const text of outcome.warnings ?? []) warn(`Stormglass warning in "${test.name}": ${text}`);
    if (outcome.summary) inform(`Stormglass in "${test.name}": ${outcome.summary}`);
    if (!outcome.passed && outcome.excusable === false) withdrawExcuse?.();
    if (hasFailedAsExpected && outcome.excusable) return;
    const mayPass = !failure || failure.mayBeIgnored;
    if (mayPass && !outcome.passed) throw this.site.error(outcome.text);
    failure?.show(outcome.text);
  }

  /** At the top of a file, node:test starts a `before` hook without waiting for the previous one. */
  whenStarted() {
    return this.running ?? this.#starting ?? this.current();
  }

  current() {
    const span = this.running ?? this.shared;
    if (span) return span;
    const remedy = this.options.shared
      ? 'use `storm` in a hook or a test; for an address at import, use the `env` of `globalSetup` from "stormglass/setup"'
      : `use \`storm\` in a test, or set \`shared: true\` to use it in all hooks; ${this.adviceOnConcurrency}`;
    throw new CallSite().error(`no deployment is running; ${remedy}`);
  }
}

module.exports = { Deployments, END_MS, SUITE_TARGET, Span };
