// Turns a target and its options into a command line.
"use strict";

const { existsSync } = require("node:fs");
const { dirname, resolve } = require("node:path");
const { fileURLToPath } = require("node:url");
const { inspect } = require("node:util");
const { StormglassError } = require("./failure.js");

const ADDRESS = /^\S+:\S+$/;
const BUILT_IN = /^([\w-]+=)?[a-z][a-z0-9-]*$/;

/** @param {any} value */
const isPath = (value) => typeof value === "string" || value?.protocol === "file:";
/** @type {(value: unknown, kind: string) => boolean} `instanceof` fails across the contexts of Jest. */
const isA = (value, kind) => Object.prototype.toString.call(value) === `[object ${kind}]`;

/** @type {Record<string, [string, (value: unknown) => boolean]>} */
const OPTIONS = {
  workload: ["a name or a path", isPath],
  nodes: ["an integer", Number.isInteger],
  faults: ["a string or an array", (value) => typeof value === "string" || Array.isArray(value)],
  options: ["a plain object", (value) => isA(value, "Object")],
  out: ["a path", isPath],
  keep: ["true or false", (value) => typeof value === "boolean"],
  strict: ["true or false", (value) => typeof value === "boolean"],
  logIgnore: ["an array", Array.isArray],
  args: ["an array", Array.isArray],
  shared: ["true or false", (value) => typeof value === "boolean"],
};

/** @param {unknown} target */
function validateTarget(target) {
  const isKnown = isPath(target) || ["URL", "Array", "Object"].some((kind) => isA(target, kind));
  if (!target || !isKnown) {
    throw new StormglassError(`the target must be a name or a path, such as "redis", or several servers, not ${inspect(target)}`);
  }
}

/**
 * @param {unknown} target
 * @param {object} options
 */
function validate(target, options) {
  if (typeof target !== "function") validateTarget(target);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(OPTIONS, name)) {
      throw new StormglassError(`unknown option \`${name}\`; expected one of: ${Object.keys(OPTIONS).join(", ")}`);
    }
    const [expected, accepts] = OPTIONS[name];
    if (value !== undefined && !accepts(value)) {
      throw new StormglassError(`\`${name}\` must be ${expected}, not ${inspect(value)}`);
    }
  }
}

/** @param {string | URL} path */
function textOf(path) {
  return typeof path === "string" ? path : fileURLToPath(path.href);
}

/**
 * @param {string | URL} given
 * @param {string} testFile
 */
function locate(given, testFile) {
  const name = textOf(given);
  // This is the rule of the command line: a directory called `redis` does not hide the built-in target.
  if (!/\/|^\.\.?$|\.(toml|ya?ml)$/.test(name)) return name;
  const candidates = [...new Set([resolve(dirname(testFile), name), resolve(name)])];
  const found = candidates.filter((path) => existsSync(path));
  if (found.length === 0) {
    throw new StormglassError(`cannot find \`${name}\`; looked for ${candidates.join(" and ")}`);
  }
  if (found.length > 1) {
    throw new StormglassError(`\`${name}\` is ambiguous, because ${found.join(" and ")} exist; give an absolute path`);
  }
  return found[0];
}

/** @type {(where: unknown, subject: string) => string} */
function server(where, subject) {
  const text = isA(where, "URL") ? String(where) : where;
  if (typeof text === "string" && (ADDRESS.test(text) || BUILT_IN.test(text))) return text;
  // The value is not shown, because it can have a password.
  throw new StormglassError(
    `${subject} must be a string without spaces: a built-in server such as "postgres", a URL, HOST:PORT or env:VARIABLE`,
  );
}

/** @type {(target: any, testFile: string) => string} */
function targetArgument(target, testFile) {
  validateTarget(target);
  if (typeof target === "string" && target.includes("://")) return target;
  if (isPath(target)) return locate(target, testFile);
  const servers = isA(target, "Object")
    ? Object.entries(target).map(([name, where]) => `${name}=${server(where, `the server \`${name}\``)}`)
    : [target].flat().map((where) => server(where, "each server"));
  if (servers.length === 0) {
    throw new StormglassError("the target has no servers; give at least one built-in server, URL or HOST:PORT");
  }
  return servers.join(" ");
}

/**
 * @param {unknown} target
 * @param {import("./types.js").Options} given
 * @param {string} testFile
 */
function commandLine(target, given, testFile) {
  const words = ["drive", targetArgument(target, testFile)];
  if (given.workload) words.push(`--workload=${locate(given.workload, testFile)}`);
  if (given.nodes !== undefined) words.push(`--nodes=${given.nodes}`);
  if (given.faults?.length) words.push(`--faults=${[given.faults].flat().join(",")}`);
  for (const [name, value] of Object.entries(given.options ?? {})) words.push(`--opt=${name}=${value}`);
  if (given.out) words.push(`--out=${textOf(given.out)}`);
  if (given.keep) words.push("--keep");
  if (typeof given.strict === "boolean") words.push(given.strict ? "--strict" : "--strict=false");
  for (const text of given.logIgnore ?? []) words.push(`--log-ignore=${text}`);
  return words.concat(given.args ?? []);
}

module.exports = { commandLine, validate };
