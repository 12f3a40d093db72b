// Waits in real time, also in a test with fake timers.
"use strict";

const { clearTimeout, setTimeout } = require("node:timers");

const RETRY_MS = 20;
/** The longest delay of a timer. Hooks use it, because Stormglass limits the start and the checks itself. */
const UNLIMITED_MS = 2 ** 31 - 1;

/** @type {(ms: number) => Promise<void>} */
function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * @template T
 * @param {number} limitMs
 * @param {T | Promise<T>} work
 * @param {() => T} whenLate
 * @returns {Promise<T>}
 */
async function within(limitMs, work, whenLate) {
  let timer;
  const late = new Promise((resolve) => {
    timer = setTimeout(resolve, Math.min(limitMs, UNLIMITED_MS));
  });
  try {
    return await Promise.race([work, late.then(whenLate)]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Repeats a check until it returns a truthy value or nothing.
 * @template T
 * @param {() => T | Promise<T>} check
 * @param {{timeout: number, site: InstanceType<typeof import("./failure.js").CallSite>, isAbandoned: () => boolean}} limits
 */
function retry(check, { timeout, site, isAbandoned }) {
  /** @type {unknown} */
  let lastError;
  let isLate = false;
  const giveUp = () => {
    isLate = true;
    throw lastError ?? site.error(`the condition did not hold within ${timeout} ms`);
  };
  const repeat = async () => {
    while (!isLate && !isAbandoned()) {
      try {
        const value = await check();
        // A check that only asserts returns nothing.
        if (value || value === undefined) return value;
        lastError = undefined;
      } catch (error) {
        lastError = error;
      }
      await pause(RETRY_MS);
    }
    return giveUp();
  };
  return within(timeout, repeat(), giveUp);
}

module.exports = { UNLIMITED_MS, pause, retry, within };
