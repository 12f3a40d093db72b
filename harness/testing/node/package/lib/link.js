// One process of `stormglass drive`, and the requests on its pipes. See harness/testing/PROTOCOL.md.
"use strict";

const { spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { closeSync, fstatSync, openSync, readSync, unlinkSync, writeSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { originalEnvironment } = require("./environment.js");
const { REMEDY, findProgram } = require("./program.js");
const { within } = require("./waiting.js");

const MAX_STDERR_BYTES = 8192;
const EXIT_MS = 60_000;
const POLL_MS = 5;

/** @typedef {{id?: number | null, result?: any, error?: string, complaint?: number}} Answer */

/** A pipe could fill while a test blocks the event loop. A file without a name leaves nothing after SIGKILL. */
function openUnnamedFile() {
  const path = join(tmpdir(), `stormglass-${randomUUID()}`);
  const file = openSync(path, "ax+", 0o600);
  unlinkSync(path);
  return file;
}

/** @param {number} file */
function readTail(file) {
  const tail = Buffer.alloc(MAX_STDERR_BYTES);
  const start = Math.max(0, fstatSync(file).size - tail.length);
  const length = readSync(file, tail, 0, tail.length, start);
  return tail.toString("utf8", 0, length);
}

/**
 * Replaces unpaired surrogates, which the program cannot read.
 * @param {string} _key
 * @param {unknown} value
 */
function wellFormed(_key, value) {
  return typeof value === "string" ? Buffer.from(value).toString() : value;
}

/**
 * Reads a pipe to its end, without the event loop.
 * @param {number} pipe
 * @param {number} limitMs
 */
function drain(pipe, limitMs) {
  const chunks = [];
  const deadline = Date.now() + limitMs;
  while (Date.now() < deadline) {
    try {
      const chunk = Buffer.alloc(4096);
      const length = readSync(pipe, chunk);
      if (length === 0) break;
      chunks.push(chunk.subarray(0, length));
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
    }
  }
  return Buffer.concat(chunks).toString();
}

class Link {
  /** @type {Map<number, (answer: Answer) => void>} */
  #pending = new Map();
  #lastId = 0;
  /** @type {string | undefined} */
  #whyBroken;
  #child;
  #input;
  #output;
  #exited;

  /** @param {string[]} args */
  constructor(args) {
    const program = findProgram();
    const stderr = openUnnamedFile();
    // Jest gives each file a copy of the environment, which `spawn` does not use by default.
    this.#child = spawn(program, args, { stdio: ["pipe", "pipe", stderr], env: originalEnvironment() });
    this.#input = /** @type {import("node:net").Socket} */ (this.#child.stdin);
    this.#output = /** @type {import("node:net").Socket} */ (this.#child.stdout);
    this.#child.on("error", (error) => {
      this.#break(`cannot start \`${program}\` (${error.message}); ${REMEDY}, or set STORMGLASS to the program's path`);
    });
    // The exit explains a closed pipe better than EPIPE does.
    this.#input.on("error", () => {});
    createInterface({ input: this.#output }).on("line", (line) => this.#receive(line));
    this.#exited = new Promise((resolve) => {
      this.#child.on("close", (code, signal) => {
        const cause = signal ?? `exit code ${code}`;
        this.#break(`stormglass has ended with ${cause}\n${readTail(stderr)}`.trimEnd());
        closeSync(stderr);
        resolve(undefined);
      });
    });
  }

  /**
   * @param {string} op
   * @param {object} [fields]
   * @returns {Promise<Answer>}
   */
  async ask(op, fields) {
    if (this.#whyBroken) return { error: this.#whyBroken };
    this.#lastId += 1;
    const id = this.#lastId;
    this.#input.write(`${JSON.stringify({ id, op, ...fields }, wellFormed)}\n`);
    const answer = new Promise((resolve) => this.#pending.set(id, resolve));
    this.#holdWhileBusy();
    return answer;
  }

  /**
   * Asks for `stop` while this process exits, when no promise is resolved any more.
   * @param {number} limitMs
   * @returns {Answer}
   */
  stopSync(limitMs) {
    if (this.#whyBroken) return { error: this.#whyBroken };
    const id = this.#lastId + 1;
    try {
      const [input, output] = [this.#input, this.#output].map((pipe) => Reflect.get(pipe, "_handle").fd);
      writeSync(input, `${JSON.stringify({ id, op: "stop" })}\n`);
      const lines = drain(output, limitMs).split("\n").filter(Boolean);
      const answers = lines.map((line) => JSON.parse(line));
      return answers.find((answer) => answer.id === id) ?? { error: "stormglass did not answer `stop`" };
    } catch (error) {
      return { error: `cannot stop stormglass (${error})` };
    }
  }

  async close() {
    this.#input.end();
    await within(EXIT_MS, this.#exited, () => this.#child.kill("SIGKILL"));
    this.#break("the deployment has stopped");
  }

  /** @param {string} line */
  #receive(line) {
    let answer;
    try {
      answer = JSON.parse(line);
    } catch {
      answer = null;
    }
    const resolve = this.#pending.get(answer?.id);
    if (!resolve) return this.#break(`unexpected answer from stormglass: ${line.slice(0, 500)}`);
    this.#pending.delete(answer.id);
    this.#holdWhileBusy();
    resolve(answer);
  }

  /** @param {string} reason */
  #break(reason) {
    this.#whyBroken ??= reason;
    for (const resolve of this.#pending.values()) resolve({ error: this.#whyBroken });
    this.#pending.clear();
    this.#holdWhileBusy();
  }

  /** An idle deployment must not keep the runner alive, even if the runner has skipped a hook. */
  #holdWhileBusy() {
    for (const handle of [this.#child, this.#input, this.#output]) {
      if (this.#pending.size > 0) handle.ref();
      else handle.unref();
    }
  }
}

module.exports = { Link };
