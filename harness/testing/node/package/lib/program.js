// Finds the program `stormglass`.
"use strict";

const { readFileSync } = require("node:fs");
const { dirname, join } = require("node:path");
const { StormglassError } = require("./failure.js");

const BINARY_PACKAGE = `stormglass-linux-${process.arch}`;
const REMEDY = `install the file ${BINARY_PACKAGE}-VERSION.tgz that was built with this package`;
const EXIT_HARNESS_FAILURE = 255;

/** @param {string} manifest */
function versionIn(manifest) {
  return JSON.parse(readFileSync(manifest, "utf8")).version;
}

function packaged() {
  if (process.platform !== "linux") {
    throw new StormglassError(`Stormglass needs Linux, and this is ${process.platform}; use a Linux container`);
  }
  let manifest;
  try {
    manifest = require.resolve(`${BINARY_PACKAGE}/package.json`);
  } catch {
    return undefined;
  }
  const found = versionIn(manifest);
  const expected = versionIn(join(__dirname, "../package.json"));
  if (found !== expected) {
    throw new StormglassError(`${BINARY_PACKAGE} has version ${found}, and stormglass has ${expected}; ${REMEDY}`);
  }
  return join(dirname(manifest), "bin/stormglass");
}

function findProgram() {
  return process.env.STORMGLASS || packaged() || "stormglass";
}

/** The launcher ignores STORMGLASS and PATH, because both can lead back to it. */
function printPackaged() {
  try {
    const program = packaged();
    if (!program) throw new StormglassError(`the program is missing; ${REMEDY}`);
    console.log(program);
  } catch (error) {
    console.error(`stormglass: ${/** @type {Error} */ (error).message}`);
    process.exitCode = EXIT_HARNESS_FAILURE;
  }
}

module.exports = { REMEDY, findProgram, printPackaged };
