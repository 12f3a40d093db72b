// How a test file reaches the deployment of the global set-up. Each request has a connection of its own to host.js.
"use strict";

const { execFileSync } = require("node:child_process");
const { readFileSync } = require("node:fs");
const { connect } = require("node:net");
const { createInterface } = require("node:readline");
const { clearInterval, setInterval } = require("node:timers");
const { threadId } = require("node:worker_threads");
const { StormglassError } = require("../failure.js");
const { findProgram } = require("../program.js");

const SUITE = "STORMGLASS_SUITE";
const WORKER = `${process.pid}/${threadId}`;
const POLL_MS = 20;
const NO_SETTING =
  'this test has no target; name one, as in useStormglass("redis"), ' +
  'or give all tests one with `globalSetup` from "stormglass/setup"';

// A test can replace the environment.
const suite = JSON.parse(process.env[SUITE] ?? "null");

/**
 * @param {{worker: string, op: string, fields?: object}} request
 * @returns {Promise<{socket: import("node:net").Socket, answer: import("../link.js").Answer}>}
 */
function send(request) {
  const socket = connect(`\0${suite.name}`);
  socket.write(suite.secret + lineOf(request));
  return new Promise((resolve) => {
    const fail = () => resolve({ socket, answer: { error: "the deployment of the global set-up has stopped" } });
    socket.on("error", fail).on("close", fail);
    const lines = createInterface({ input: socket }).on("error", fail);
    lines.once("line", (line) => resolve({ socket, answer: JSON.parse(line) }));
  });
}

/**
 * Returns a line of JSON without Unicode's separators of lines and paragraphs, at which `readline` would end it.
 * @param {unknown} message
 */
function lineOf(message) {
  return `${JSON.stringify(message).replaceAll("\u2028", "\\u2028").replaceAll("\u2029", "\\u2029")}\n`;
}

/** Takes the place of a `Link`. Its `start` waits until no other file is running. */
class SuiteLink {
  constructor(worker = WORKER) {
    this.worker = worker;
    if (suite) return;
    // On a platform without the program, this throws the better reason.
    findProgram();
    throw new StormglassError(NO_SETTING);
  }

  /**
   * @param {string} op
   * @param {object} [fields]
   */
  async ask(op, fields) {
    const { socket, answer } = await send({ worker: this.worker, op, fields });
    socket.destroy();
    return answer;
  }

  async close() {}
}

/**
 * Waits until no file with faults is running, and keeps such files waiting until this one has ended.
 * @param {() => boolean} hasEnded No hook runs in a file that is skipped or cannot be imported.
 */
async function join(hasEnded) {
  const { socket, answer } = await send({ worker: WORKER, op: "join" });
  if (answer.error !== undefined) throw new StormglassError(answer.error);
  // Vitest's own option `env` has overwritten the inherited values.
  Object.assign(process.env, answer.result);
  const timer = setInterval(() => hasEnded() && socket.destroy(), POLL_MS).unref();
  socket.unref().on("close", () => clearInterval(timer));
}

/**
 * A file with faults should wait before its imports, or another file's faults break the connections that those open.
 * If this guess misses a file, it waits in its `beforeAll`.
 * @param {string} file
 */
function seemsToInject(file) {
  return /\b(useStormglass|stormTest)\(\s*\)/.test(readFileSync(file, "utf8"));
}

/** Blocks this thread until no other file is running. Without workers, none is. */
function startSync() {
  if (suite.host === WORKER) return;
  const script = 'new (require(process.argv[1]).SuiteLink)(process.argv[2]).ask("start")';
  execFileSync(process.execPath, ["-e", script, __filename, WORKER], { env: process.env });
}

module.exports = { SUITE, SuiteLink, WORKER, join, lineOf, seemsToInject, startSync };
