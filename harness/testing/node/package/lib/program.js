// Finds the program `stormglass`.
"use strict";

const { accessSync, constants, readFileSync, statSync } = require("node:fs");
const { delimiter, dirname, join } = require("node:path");
const { StormglassError } = require("./failure.js");

const CPUS = ["x64", "arm64"];
const BINARY_PACKAGE = `stormglass-linux-${process.arch}`;
const REMEDY = `install the file ${BINARY_PACKAGE}-VERSION.tgz that was built with this package`;
const NEEDS_LINUX = `Stormglass needs Linux, and this is ${process.platform}; run fault tests in a Linux container`;

/** @param {string} manifest */
function versionIn(manifest) {
  return JSON.parse(readFileSync(manifest, "utf8")).version;
}

/** @param {string} cpu */
function manifestFor(cpu) {
  try {
    return require.resolve(`stormglass-linux-${cpu}/package.json`);
  } catch {
    return undefined;
  }
}

function packaged() {
  if (process.platform !== "linux") throw new StormglassError(NEEDS_LINUX);
  const manifest = manifestFor(process.arch);
  if (!manifest) return undefined;
  const found = versionIn(manifest);
  const expected = versionIn(join(__dirname, "../package.json"));
  if (found !== expected) {
    throw new StormglassError(`${BINARY_PACKAGE} has version ${found}, and stormglass has ${expected}; ${REMEDY}`);
  }
  return join(dirname(manifest), "bin/stormglass");
}

/**
 * Package managers put this package's launcher first in the PATH of their scripts.
 * @param {string} directory
 */
function hasLaunchers(directory) {
  return directory.endsWith("node_modules/.bin") || directory === process.env.BERRY_BIN_FOLDER;
}

function inPath() {
  const directories = (process.env.PATH ?? "").split(delimiter).filter((it) => !hasLaunchers(it));
  return directories.map((directory) => join(directory, "stormglass")).find(isExecutable);
}

/** @param {string} file */
function isExecutable(file) {
  try {
    accessSync(file, constants.X_OK);
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

/** A program that is merely missing is a broken installation, and no reason to skip a test. */
function whyUnsupported() {
  if (process.env.STORMGLASS) return undefined;
  if (process.platform !== "linux") return NEEDS_LINUX;
  if (manifestFor(process.arch) || inPath()) return undefined;
  const cpu = CPUS.find(manifestFor);
  return cpu && `Stormglass is installed for ${cpu}; install the file ${BINARY_PACKAGE}-VERSION.tgz to run fault tests`;
}

/** A pipeline must not pass without its fault tests. */
function whySkipped() {
  return process.env.CI ? undefined : whyUnsupported();
}

function findProgram() {
  const reason = whyUnsupported();
  if (reason) throw new StormglassError(process.env.CI ? `${reason} (not skipped, because CI is set)` : reason);
  return process.env.STORMGLASS || packaged() || inPath() || "stormglass";
}

let hasAnnounced = false;

/** Jest and Vitest do not show why a test is skipped. */
function announceSkip() {
  if (!hasAnnounced) process.stderr.write(`skipped: ${whySkipped()}\n`);
  hasAnnounced = true;
}

module.exports = { REMEDY, announceSkip, findProgram, packaged, whySkipped, whyUnsupported };
