// Gives Stormglass a model of your system: write `step`, and pass it to `serve`.
//
// `stormglass new` wrote this file. It needs Node.js 26 and no packages. targets/helpers/WORKLOADS.md
// of Stormglass describes models.

import process from "node:process";
import { createInterface } from "node:readline";

/**
 * What a client has asked for. It has `result` only with `withResult`, and only if the client has got one. It has
 * `process` only with `withProcess`.
 * @typedef {{ f: string, value: any, result?: any, process?: number }} Operation
 */

/**
 * One way in which an operation can end. Without `result`, any result fits.
 * @typedef {{ state: any, result?: any }} Outcome
 */

/**
 * @typedef {object} Model
 * @property {any} [initial]
 * @property {string[]} [reads]
 * @property {string[]} [changes]
 * @property {boolean} [independentKeys]
 * @property {string[]} [withResult]
 * @property {boolean} [withProcess]
 */

/**
 * Refuses what JSON would silently turn into something else.
 * @param {string} key
 * @param {unknown} value
 */
function checked(key, value) {
  if (value instanceof Map || value instanceof Set) {
    throw new TypeError("a state or a result cannot have a Map or a Set; use an object or a sorted array");
  }
  if (value === undefined || (typeof value === "number" && !Number.isFinite(value))) {
    throw new TypeError(`\`${key}\` is ${value}; use null for no value`);
  }
  return value;
}

/**
 * Refuses a number that JavaScript has rounded, because two values could then look equal.
 * @param {string} _key
 * @param {unknown} value
 */
function exact(_key, value) {
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) {
    throw new RangeError(`${value} is too large for JavaScript; record such values as text`);
  }
  return value;
}

/**
 * Copies each outcome at once, because a generator may change its state again. It may also return its last outcomes.
 * @param {Iterable<Outcome>} found
 * @returns {Outcome[]}
 */
function collect(found) {
  const outcomes = [];
  const remaining = found[Symbol.iterator]();
  let next = remaining.next();
  while (!next.done) {
    outcomes.push(JSON.parse(JSON.stringify(next.value, checked)));
    next = remaining.next();
  }
  return outcomes.concat(next.value ?? []);
}

/**
 * Answers Stormglass until it ends. `step` gives each outcome that is possible, and may change its arguments.
 * @param {(state: any, operation: Operation) => Iterable<Outcome>} step
 * @param {Model} model
 */
export async function serve(step, model) {
  const { initial = null, reads = [], changes = [], withResult = [], ...flags } = model;
  const { independentKeys = false, withProcess = false, ...unknown } = flags;
  if (Object.keys(unknown).length > 0) {
    throw new TypeError(`unknown option ${Object.keys(unknown).join(", ")}`);
  }
  const write = process.stdout.write.bind(process.stdout);
  globalThis.console = new console.Console(process.stderr);
  const send = (/** @type {object} */ answer) => write(`${JSON.stringify(answer, checked)}\n`);
  let isGreeted = false;
  for await (const line of createInterface({ input: process.stdin })) {
    if (isGreeted) {
      /** @type {{ state: any, operations: Operation[] }} */
      const { state, operations } = JSON.parse(line, exact);
      const copy = () => (typeof state === "object" ? JSON.parse(JSON.stringify(state)) : state);
      send({ outcomes: operations.map((operation) => collect(step(copy(), operation))) });
    } else {
      isGreeted = true;
      const names = { reads, changes, with_result: withResult };
      send({ initial, ...names, independent_keys: independentKeys, with_process: withProcess });
    }
  }
}
