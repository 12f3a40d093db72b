// The command `stormglass`. It ignores STORMGLASS and PATH, because both can lead back to it.
"use strict";

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { REMEDY, packaged } = require("./program.js");

const EXIT_HARNESS_FAILURE = 255;
const EXIT_BY_SIGNAL = 128;

/**
 * @param {string} reason
 * @returns {never}
 */
function fail(reason) {
  console.error(`stormglass: ${reason}`);
  process.exit(EXIT_HARNESS_FAILURE);
}

function findPackaged() {
  try {
    return packaged() ?? fail(`the program is missing; ${REMEDY}`);
  } catch (error) {
    return fail(/** @type {Error} */ (error).message);
  }
}

function printPackaged() {
  console.log(findPackaged());
}

function runPackaged() {
  const child = spawn(findPackaged(), process.argv.slice(2), { stdio: "inherit" });
  // The terminal sends Ctrl-C to the program too, which would take a repetition for a second one.
  process.on("SIGINT", () => {});
  process.on("SIGTERM", () => child.kill("SIGTERM"));
  child.on("error", (error) => fail(error.message));
  child.on("exit", (code, signal) => process.exit(signal ? EXIT_BY_SIGNAL + constants.signals[signal] : Number(code)));
}

module.exports = { printPackaged, runPackaged };
