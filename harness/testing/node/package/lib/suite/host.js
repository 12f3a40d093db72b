// Runs in the runner's main process, and passes the requests of test files to the suite's deployment.
"use strict";

const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { createServer } = require("node:net");
const { createInterface } = require("node:readline");
const { Turns } = require("./turns.js");
const { SUITE, WORKER, lineOf } = require("./worker.js");

/** @typedef {import("node:net").Socket} Socket */
/** @typedef {{socket: Socket, claim?: Promise<void>}} TestFile Its turn ends when its socket closes. */

const NOT_JOINED = "the global set-up does not cover this file; give each of Jest's `projects` a `globalSetup` file of its own";
const NO_VERDICT = "`verdict` would stop the servers of the whole suite; give this test a target of its own";

class Host {
  #turns = new Turns();
  /** @type {Map<string, TestFile>} The current file of each worker. */
  #files = new Map();
  // Other users of the machine can connect to an abstract socket. Unlike a file, it leaves nothing after SIGKILL.
  #secret = randomUUID();
  #server = createServer((socket) => this.#accept(socket)).unref();
  #span;
  #variables;

  /**
   * @param {InstanceType<typeof import("../deployment.js").Span>} span
   * @param {Record<string, string>} variables
   */
  constructor(span, variables) {
    this.#span = span;
    this.#variables = variables;
  }

  async listen() {
    const name = `stormglass-${randomUUID()}`;
    await once(this.#server.listen(`\0${name}`), "listening");
    process.env[SUITE] = JSON.stringify({ name, secret: this.#secret, host: WORKER });
  }

  close() {
    this.#server.close();
    delete process.env[SUITE];
  }

  /** @param {Socket} socket */
  #accept(socket) {
    socket.unref().on("error", () => {});
    const lines = createInterface({ input: socket }).on("error", () => {});
    lines.once("line", async (line) => {
      if (!line.startsWith(this.#secret)) return void socket.destroy();
      const answer = await this.#answer(socket, line.slice(this.#secret.length)).catch((error) => ({ error: String(error) }));
      socket.write(lineOf(answer));
    });
  }

  /**
   * @param {Socket} socket
   * @param {string} request
   * @returns {Promise<import("../link.js").Answer>}
   */
  async #answer(socket, request) {
    const { worker, op, fields } = JSON.parse(request);
    if (op === "join") return this.#join(worker, { socket });
    const file = this.#files.get(worker);
    if (!file) return { error: NOT_JOINED };
    if (op === "start") {
      file.claim ??= this.#turns.take(file, { isAlone: true });
      await file.claim;
      return { result: { nodes: this.#span.nodes } };
    }
    if (!this.#turns.isAlone(file)) return { error: "the test file has ended before this call; it lacks an `await`" };
    if (op === "verdict") return { error: NO_VERDICT };
    if (op === "stop") return { result: { passed: true, text: "" } };
    return this.#span.link.ask(op, fields);
  }

  /**
   * @param {string} worker
   * @param {TestFile} file
   */
  async #join(worker, file) {
    this.#files.get(worker)?.socket.destroy();
    this.#files.set(worker, file);
    file.socket.on("close", async () => {
      if (this.#files.get(worker) === file) this.#files.delete(worker);
      if (this.#turns.isAlone(file)) await this.#settle();
      this.#turns.leave(file);
    });
    await this.#turns.take(file, { isAlone: false });
    return { result: this.#variables };
  }

  /** A worker can die in a test, with its fault in force. Otherwise, `end` is refused and does nothing. */
  async #settle() {
    await this.#span.discardFaults();
    await this.#span.link.ask("end");
    await this.#span.link.ask("recover");
  }
}

module.exports = { Host };
