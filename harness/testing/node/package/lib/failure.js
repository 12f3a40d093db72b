// Reads and extends the errors that fail a test.
"use strict";

const { dirname, relative, sep } = require("node:path");
const { pathToFileURL } = require("node:url");
const { inspect, stripVTControlCharacters } = require("node:util");

// A diff can be longer than a line of the protocol.
const MAX_MESSAGE = 8000;
const LIBRARY = dirname(__dirname) + sep;

/** @type {WeakSet<object>} The errors that a test has expected explicitly. */
const expectedErrors = new WeakSet();

class StormglassError extends Error {
  expect() {
    expectedErrors.add(this);
  }

  /**
   * `toThrow(StormglassError)` and `assert.rejects` also come here.
   * @param {any} value
   */
  static [Symbol.hasInstance](value) {
    const isInstance = Function.prototype[Symbol.hasInstance].call(this, value);
    if (isInstance) expectedErrors.add(value);
    return isInstance;
  }
}
StormglassError.prototype.name = "StormglassError";

/** @param {any} error */
function framesOf(error) {
  const lines = String(error?.stack).split("\n");
  return lines.filter((line) => /^\s+at /.test(line));
}

/** Remembers the user's line, which the stack no longer has when an answer arrives. */
class CallSite {
  origin = new Error();

  /** `hasBlock` says that the call can also fail with an error of the application. */
  constructor({ hasBlock = false } = {}) {
    this.hasBlock = hasBlock;
  }

  /** @param {string} message */
  error(message) {
    const error = new StormglassError(message);
    const frames = framesOf(this.origin).filter((frame) => !frame.includes(LIBRARY));
    error.stack = [String(error), ...frames].join("\n");
    return error;
  }
}

/**
 * @param {unknown[]} errors The first one with a frame in the file counts.
 * @param {string} file
 */
function lineIn(errors, file) {
  for (const frame of errors.flatMap(framesOf)) {
    const [, place, line] = frame.match(/^(.*):(\d+):\d+\)?$/) ?? [];
    if (place?.endsWith(file) || place?.endsWith(pathToFileURL(file).href)) return Number(line);
  }
  return undefined;
}

/**
 * @typedef {object} Failure
 * @property {any} error What the test has thrown, which can be any value.
 * @property {unknown} [origin] Has the stack if `error` has none, as after a timeout.
 * @property {boolean} [mayBeIgnored] The runner may still pass the test, as after a subtest with `todo`.
 * @property {(text: string) => void} show Adds text to the runner's own failure.
 */

/**
 * @param {Pick<Failure, "error" | "origin">} failure
 * @param {string} file
 */
function describeFailure({ error, origin }, file) {
  const thrown = error?.message || error;
  const text = typeof thrown === "string" ? thrown : inspect(thrown);
  return {
    message: stripVTControlCharacters(text).slice(0, MAX_MESSAGE),
    file: relative(process.cwd(), file),
    line: lineIn([error, origin], file),
  };
}

/** @param {string} text */
function section(text) {
  return `\n\nStormglass\n${text.trimEnd().replace(/^/gm, "  ")}\n`;
}

/**
 * Some reporters print the message, and others the stack. Returns false if the value cannot take the text.
 * @param {any} error
 * @param {string} text
 */
function annotate(error, text) {
  if (typeof error?.message !== "string" || Object.isFrozen(error)) return false;
  const message = error.message.trimEnd() + section(text);
  const oldStack = String(error.stack ?? error.message);
  const stack = oldStack.replace(/\n*(?=\n +at |$)/, () => section(text));
  // An assignment fails on a DOMException, such as the timeout of `fetch`.
  const hasMessage = Reflect.defineProperty(error, "message", { value: message, writable: true, configurable: true });
  return hasMessage && Reflect.defineProperty(error, "stack", { value: stack, writable: true, configurable: true });
}

module.exports = { CallSite, StormglassError, annotate, describeFailure, expectedErrors, section };
