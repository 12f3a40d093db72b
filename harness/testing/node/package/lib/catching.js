// Finds out whether a test has checked the message of an error, as in `assert.rejects(storm.heal(), /no effect/)`.
"use strict";

const { readFileSync } = require("node:fs");
const { fileURLToPath } = require("node:url");

// This also fits `toThrowError` and `toMatchObject`, but neither `toThrow()` nor `toThrow(Error)`.
const CHECKED_CALL = /^[^\n]*\.(inject|heal|recover)\((?:(?!await |;).)*?\.rejects\s*\.to\w+\(\s*["'`/{]/s;
// These functions of `node:assert` and Vitest read a message only to compare it.
const COMPARISON = /\b(expectedException|compareExceptionKey|compatibleMessage) \(/;

/**
 * Jest reads the message even for a bare `toThrow()`, so only the source tells the two apart.
 * @param {Error} error Its stack begins at the user's call.
 */
function hasMatcher(error) {
  const [, place, line] = String(error.stack).match(/^ +at (?:async )?(?:.*? \()?((?:file:)?\/.*):(\d+):\d+\)?$/m) ?? [];
  try {
    const lines = readFileSync(place.startsWith("file:") ? fileURLToPath(place) : place, "utf8").split("\n");
    return CHECKED_CALL.test(lines.slice(Number(line) - 1).join("\n"));
  } catch {
    return false;
  }
}

/**
 * This is only for calls without a block. With one, a pattern such as /reset/ is meant for the application's error.
 * @param {import("./types.js").StormglassError} error
 */
function acceptMessageCheck(error) {
  if (hasMatcher(error)) return error.expect();
  let message = error.message;
  Object.defineProperty(error, "message", {
    configurable: true,
    get() {
      if (COMPARISON.test(String(new Error().stack))) error.expect();
      return message;
    },
    set(text) {
      message = text;
    },
  });
}

module.exports = { acceptMessageCheck };
