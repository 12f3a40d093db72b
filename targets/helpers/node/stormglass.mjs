// Connects a client to Stormglass: extend `Client` and pass the class to `serve`.
//
// `stormglass new` wrote this file. It needs Node.js 26 and no packages. The methods and their
// outcomes are described in targets/helpers/README.md of Stormglass.

import { fstatSync, readFileSync } from "node:fs";
import { createConnection } from "node:net";
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

/** @typedef {{id: number, client?: number, process?: number, f: string, value: any}} Request */
/** @typedef {{mayHaveEffect: boolean, expired: boolean, process: number}} Progress */

/** The operation had no effect and never will. The connection stays in use. */
export class Fail extends Error {}

/** Like `Fail`, but the operation has lost against another client, which is no outage. */
export class Contention extends Fail {}

class NoEffect extends Error {}
class Mistake extends Error {}

/** One connection. Add `connect`, `close` and a method for each operation; each may be async. */
export class Client {
  /** @param {Record<string, any>} greeting */
  constructor(greeting) {
    this.greeting = greeting;
    this.home = String(greeting.home);
    this.address = String(greeting.address);
    this.host = this.address.replace(/^\[|\]?:\d+$/g, "");
    this.port = Number(this.address.split(":").at(-1));
    /** @type {Record<string, string>[]} */
    this.nodes = greeting.nodes;
    /** @type {Record<string, string>} */
    this.options = greeting.options;
    /** Milliseconds for the driver's timeouts, a little less than the operation timeout. */
    this.timeout = Math.ceil(greeting.op_timeout_ms * 0.8);
    /** Set this to the name of the node in use, if that is not the home node. */
    this.node = "";
    /**
     * Whether the library reconnects by itself. If so, a run keeps this instance after errors and
     * timeouts, and may call a method while a call that has timed out is still pending.
     * @type {boolean | undefined}
     */
    this.reconnects = Reflect.get(new.target, "reconnects");
  }

  /** Opens the connection, before the first operation. @returns {unknown} */
  connect() {
    return undefined;
  }

  /**
   * Closes each property that has a `close` method, also during an operation that timed out.
   * @returns {unknown}
   */
  close() {
    return Promise.allSettled(Object.values(this).map(async (value) => value?.close?.()));
  }

  /**
   * Returns whether the error proves that the operation had no effect and never will. "Connection
   * refused" is no proof if the driver retries, because an earlier attempt may have succeeded.
   * @param {any} error
   */
  isDefinite(error) {
    return error instanceof Fail;
  }

  /** Returns further keys to remove from a Redis that `--endpoint` names. @returns {string[]} */
  extraKeys() {
    return [];
  }

  /** Reports that the lock was lost. @param {string} [lock] */
  lost(lock) {
    send(encode({ event: "lost", lock }));
  }
}

/**
 * Reports that the system has broken one of your rules, which makes the run invalid.
 *
 * It returns, and the operation goes on. A client may call it at any time, and so may a worker of the
 * workload `jobs`. Anywhere else, it only writes to standard error.
 * @param {string} message
 */
export function violation(message) {
  const caller = {};
  Error.captureStackTrace(caller, violation);
  const notice = noticeOf("violation", String(message), origin(caller));
  if (isServing) return void send(encode(notice));
  console.error(`violation at ${notice.file}:${notice.line}: ${notice.message}`);
  const address = process.env.STORMGLASS_JOBS;
  if (!address) return;
  violationsSent = violationsSent.then(async () => {
    const { socket, report } = connectToReports(address);
    await report(JSON.stringify(notice)).catch(() => undefined);
    socket.destroy();
  });
}

/**
 * Makes the errors of `action` `fail`. Use it for what precedes the change or its COMMIT.
 * @template T
 * @param {() => T | Promise<T>} action
 */
export async function noEffect(action) {
  try {
    return await action();
  } catch (error) {
    throw error instanceof Fail || isBug(error) ? error : new NoEffect(describe(error), { cause: error });
  }
}

/**
 * Reports one attempt at a job: put the work of the job function in `work`. It calls `attempt.skip()`
 * if the job already had its effect. Outside of a Stormglass run, this only calls `work`.
 * @template T
 * @param {number | string} id
 * @param {(attempt: {skip: () => void}) => T | Promise<T>} work
 * @returns {Promise<T>}
 */
export async function job(id, work) {
  let end = "done";
  const attempt = { skip: () => void (end = "skipped") };
  const address = process.env.STORMGLASS_JOBS;
  if (!address) return work(attempt);
  const { socket, report } = connectToReports(address);
  try {
    await report(`start ${id}`);
    try {
      return await work(attempt);
    } catch (error) {
      end = "failed";
      const notice = assertionOf(error);
      if (notice) await report(JSON.stringify(notice)).catch(() => undefined);
      throw error;
    } finally {
      await violationsSent;
      // The work is over, so a report that fails must not change its outcome.
      await report(end).catch(() => undefined);
    }
  } finally {
    socket.destroy();
  }
}

/** @param {string} address */
function connectToReports(address) {
  // Stormglass delays its answers on purpose, so there is no timeout.
  const socket = createConnection(Number(address.split(":").at(-1)), address.replace(/^\[|\]?:\d+$/g, ""));
  const answers = socket[Symbol.asyncIterator]();
  // The iterator throws the same errors, but only listens once it is used.
  socket.on("error", () => undefined);
  const report = async (/** @type {string} */ line) => {
    socket.write(`${line}\n`);
    let answer = "";
    while (answer.length < "ok\n".length) {
      const { done, value } = await answers.next();
      if (done) break;
      answer += value;
    }
    if (answer !== "ok\n") throw new Error(`Stormglass did not confirm \`${line}\``);
  };
  return { socket, report };
}

/** Answers the requests on standard input, and exits at its end. @param {typeof Client} type */
export function serve(type) {
  redirectOutput();
  isServing = true;
  // An assertion in a callback ends the process, which would otherwise only be started again.
  process.on("uncaughtExceptionMonitor", (error) => reportAssertion(error, {}));
  /** @type {Map<number, Session>} */
  const sessions = new Map();
  const requests = createInterface({ input: process.stdin });
  requests.on("close", () => process.exit(0));
  requests.on("line", async (line) => {
    /** @type {Request} */
    const request = JSON.parse(line);
    const { id, f, value, client = 0 } = request;
    const session = sessions.get(client);
    if (f === "hello") {
      if (value.jobs) process.env.STORMGLASS_JOBS = value.jobs;
      const sample = new type(value);
      const reconnects = typeof sample.reconnects === "boolean" ? sample.reconnects : undefined;
      sessions.set(client, new Session(type, value, reconnects));
      const offer = { operations: operations(type), concurrency: 1000, keys: sample.extraKeys(), reconnects };
      send(encode({ id, type: "ok", value: offer }));
    } else if (f === "goodbye") {
      sessions.delete(client);
      await session?.stop();
      send(encode({ id, type: "ok" }));
    } else {
      session?.submit(request);
    }
  });
}

const READS = ["read", "final-read", "watch", "leader", "pending", "effects"];
/** Methods that must return whether they took effect, with the errors that Stormglass knows as normal. */
const CONDITIONAL = new Map([
  ["cas", "the register does not hold the expected value"],
  ["transfer", "insufficient funds"],
  ["insertIfAbsent", "conflict with an existing row"],
  ["acquire", "held"],
  ["renew", "the lock was lost"],
]);
const UNCONDITIONAL = ["write", "add", "increment", "enqueue", "submit", "release", "fencedWrite", "open"];
const FIELDS = new Map(
  Object.entries({ transfer: ["from", "to", "amount"], watch: ["from"], send: ["key", "message"], poll: ["key", "from"] }),
);
const IGNORED_FIELDS = ["overdraft", "pass"];
/** Workloads use one name for different operations, so each has a method of its own. */
const ALIASES = new Map(
  Object.entries({
    readAll: "read", balances: "read", rows: "read", addRow: "add",
    publish: "write", fencedWrite: "write", insertIfAbsent: "insert",
  }),
);
/** Stormglass keeps less than this of a message, after it has masked the secrets. */
const MAX_MESSAGE = 10_000;
/** Each call that has timed out and is still pending holds memory, and may hold a connection. */
const MAX_ABANDONED = 100;
const logged = new Set();
let isServing = false;
/** Settles when Stormglass has the violations that a worker has reported. */
let violationsSent = Promise.resolve();

const send = process.stdout.write.bind(process.stdout);
// A client may print before it calls `serve`. A worker, whose input is no pipe, keeps its standard output.
if (fstatSync(0).isFIFO() || fstatSync(0).isSocket()) redirectOutput();

function redirectOutput() {
  process.stdout.write = process.stderr.write.bind(process.stderr);
}

/** Runs the operations of one client, and replaces its connection after an error unless it is kept. */
class Session {
  /** @param {typeof Client} type @param {Record<string, any>} greeting @param {boolean} [reconnects] */
  constructor(type, greeting, reconnects) {
    this.type = type;
    this.greeting = greeting;
    this.reads = new Set([...READS, ...(greeting.read_only ?? [])]);
    /** @type {Client | undefined} */
    this.client = undefined;
    this.usesLocks = false;
    this.running = Promise.resolve();
    this.reconnects = reconnects === true;
    this.isProbe = greeting.keep === true && !reconnects;
    /** Whether `client` has connected, and outlives errors and timeouts. */
    this.isKept = false;
    /** @type {Set<Promise<void>>} */
    this.abandoned = new Set();
  }

  keepsClient() {
    // Only a new connection is certain to hold no lock.
    return (this.reconnects || this.isProbe) && !this.usesLocks;
  }

  /** @param {Request} request */
  submit(request) {
    if (this.abandoned.size >= MAX_ABANDONED) {
      const error = `not started, because ${MAX_ABANDONED} earlier calls have not returned`;
      return void send(this.answer(request.id, "fail", { error }));
    }
    const progress = { mayHaveEffect: false, expired: false, process: request.process ?? this.greeting.process };
    const expire = () => {
      progress.expired = true;
      if (this.keepsClient()) this.abandoned.add(call);
      if (this.isKept) this.reportCall({ event: "running", id: request.id, f: request.f });
      send(this.answer(request.id, progress.mayHaveEffect ? "info" : "fail", { error: "timeout" }));
      this.disconnect(true);
    };
    // Stormglass pauses lock holders, and only it knows for how long.
    this.usesLocks ||= request.f === "acquire";
    const timer = this.usesLocks ? undefined : setTimeout(expire, this.greeting.op_timeout_ms * 0.9);
    const call = this.perform(request, progress).then(async ([line, keepConnection]) => {
      clearTimeout(timer);
      this.abandoned.delete(call);
      if (progress.expired) return this.reportCall({ event: "returned", id: request.id });
      send(line);
      if (!keepConnection) await this.disconnect();
    });
    this.running = call;
  }

  /** Says what becomes of a call that has timed out in a kept object. @param {object} notice */
  reportCall(notice) {
    if (this.reconnects && this.greeting.open_calls) send(`${JSON.stringify(notice)}\n`);
  }

  /** Waits for every call, and closes the client even if it was kept. */
  async stop() {
    // Closing is what ends a call that has timed out.
    if (!this.abandoned.has(this.running)) await this.running;
    this.isKept = false;
    await this.disconnect();
    await Promise.all(this.abandoned);
  }

  /** @param {boolean} late whether the operation has timed out */
  disconnect(late = false) {
    if (this.isKept) return undefined;
    const client = this.client;
    this.client = undefined;
    return this.close(client, late);
  }

  /** @param {Client | undefined} client @param {boolean} late */
  async close(client, late) {
    try {
      await client?.close();
    } catch (error) {
      // A broken or half-open connection may fail to close.
      this.reportAssertion(error, { process: this.greeting.process, late });
    }
  }

  /** @param {unknown} error @param {object} fields */
  reportAssertion(error, fields) {
    // The client was not written to be used after an error, so its assertions prove nothing.
    if (this.isProbe) return assertionOf(error) && "assertion failed";
    return reportAssertion(error, fields);
  }

  /**
   * Returns the answer, and whether the connection can be used again.
   * @param {Request} request @param {Progress} progress @returns {Promise<[string, boolean]>}
   */
  async perform({ id, f, value }, progress) {
    let connected = false;
    try {
      const [name, args] = callOf(f, value);
      const method = Reflect.get(this.type.prototype, name);
      if (typeof method !== "function") throw new Mistake(`the client has no method \`${name}\``);
      if (method.length > args.length) throw new Mistake(`\`${name}\` gets only ${args.length} arguments`);
      if (!this.client) {
        const client = (this.client = new this.type(this.greeting));
        await client.connect();
        // The operation was reported as `fail`, so it must not start.
        if (progress.expired) return this.close(client, true).then(() => ["", false]);
      }
      connected = true;
      this.isKept = this.keepsClient();
      const onlyReads =
        this.reads.has(f) || (f === "txn" && Array.isArray(value) && value.every((step) => step?.[0] === "r"));
      progress.mayHaveEffect = !onlyReads;
      const result = await method.apply(this.client, args);
      return [this.answer(id, "ok", { value: answerOf(name, value, result, onlyReads) }), true];
    } catch (error) {
      const contention = error instanceof Contention || undefined;
      if (error instanceof Fail) return [this.answer(id, "fail", { error: error.message, contention }), connected];
      const kind = `${f} ${error?.constructor?.name}`;
      if (!logged.has(kind)) console.error(error instanceof Error ? error.stack : error);
      logged.add(kind);
      const [outcome, reason] = this.classify(error, progress);
      // Closing the connection could release a lock that the history shows as held.
      return [this.answer(id, outcome, { error: reason }), connected && this.usesLocks && outcome === "fail"];
    }
  }

  /** @param {unknown} error @param {Progress} progress */
  classify(error, progress) {
    const hasNoEffect = !progress.mayHaveEffect || error instanceof NoEffect;
    const reason = this.reportAssertion(error, { process: progress.process, late: progress.expired });
    if (reason) return [hasNoEffect ? "fail" : "info", reason];
    if (isBug(error)) return ["info", mistake(error)];
    if (hasNoEffect) return ["fail", describe(error)];
    try {
      // An async `isDefinite` returns a promise, which is truthy.
      return [this.client?.isDefinite(error) === true ? "fail" : "info", describe(error)];
    } catch (bug) {
      return ["info", mistake(bug)];
    }
  }

  /** @param {number} id @param {string} type @param {object} fields */
  answer(id, type, fields) {
    const node = this.client?.node;
    return encode({ id, type, ...fields, node: node && typeof node === "string" ? node : undefined });
  }
}

/** @param {typeof Client} type @returns {string[]} */
function operations(type) {
  if (type === Client) return [];
  const names = Object.getOwnPropertyNames(type.prototype).filter((name) => !(name in Client.prototype));
  const spellings = names.flatMap((name) => [
    name,
    ALIASES.get(name) ?? name,
    ...["-$&", "_$&"].map((separated) => name.replace(/[A-Z]/g, separated).toLowerCase()),
  ]);
  return [...new Set([...spellings, ...operations(Object.getPrototypeOf(type))])];
}

/** @param {any} value */
function hasPlaceholder(value) {
  return Array.isArray(value) && value.length === 2 && value[1] === null;
}

/**
 * Returns the name of the method for a request, and its arguments.
 * @param {string} f @param {any} value @returns {[string, unknown[]]}
 */
function callOf(f, value) {
  const name = f.replace(/[-_](.)/g, (_, letter) => letter.toUpperCase());
  if (value === null) return [f === "read" ? "readAll" : f === "add" ? "addRow" : name, []];
  if (f === "read" && value === "rows") return ["rows", []];
  if (Array.isArray(value) && f !== "txn") {
    if ((f === "cas" || f === "insert") && value.length === 2 && Array.isArray(value[1])) {
      return [f === "cas" ? f : "insertIfAbsent", [value[0], ...value[1]]];
    }
    return [name, hasPlaceholder(value) ? [value[0]] : value];
  }
  if (f === "read" && typeof value === "object" && Object.values(value).every((item) => item === null)) {
    return ["balances", [Object.keys(value)]];
  }
  const fields = FIELDS.get(f);
  const given = Object.keys(value).filter((field) => !IGNORED_FIELDS.includes(field));
  if (fields?.length === given.length && fields.every((field) => given.includes(field))) {
    return [name, fields.map((field) => value[field])];
  }
  if (f === "write" && Object.hasOwn(value, "token")) return ["fencedWrite", [value]];
  return [f === "write" && typeof value === "number" ? "publish" : name, [value]];
}

/**
 * Returns the value of the `ok` answer for what the method `f` returned.
 * @param {string} f @param {any} value @param {any} result @param {boolean} onlyReads
 */
function answerOf(f, value, result, onlyReads) {
  const isGrant = (f === "acquire" || f === "renew") && result?.constructor === Object;
  if (CONDITIONAL.has(f) && !isGrant) {
    if (![true, false, 1, 0].includes(result)) throw new Mistake(`\`${f}\` must return true or false`);
    if (!result) throw new Contention(CONDITIONAL.get(f));
    return undefined;
  }
  if (UNCONDITIONAL.includes(f) && typeof result === "boolean") {
    if (!result) throw new Mistake(`\`${f}\` returned false; throw Fail if it had no effect`);
    return undefined;
  }
  // Libraries return an object for the job, which may not be JSON.
  if (f === "submit" && typeof value === "number") return undefined;
  if (result === undefined && (onlyReads || f === "dequeue")) {
    throw new Mistake(`\`${f}\` returned undefined; return null if there is no value`);
  }
  return hasPlaceholder(value) ? [value[0], result ?? null] : result;
}

/** Returns the place that threw the error, as `file:line`. @param {any} error */
function origin(error) {
  return places(error)[0] ?? "";
}

/** Returns the `file:line` of each frame. @param {any} error */
function places(error) {
  // The message may quote another stack.
  const frames = String(error?.stack).replace(error?.message, "");
  return [...frames.matchAll(/^ +at (?:async )?(?:.*? \()?(.+:\d+):\d+\)?$/gm)].map((frame) => frame[1]);
}

/** @param {string} place */
function isLibrary(place) {
  return /^$|^node:|node_modules/.test(place);
}

/** @param {string} place */
function pathAndLine(place) {
  const [, file = "", line = "0"] = /^(.*):(\d+)$/.exec(place) ?? [];
  return { path: file.startsWith("file:///") ? fileURLToPath(file) : file, line: Number(line) };
}

/** @param {string} event @param {string} message @param {string} place */
function noticeOf(event, message, place) {
  const { path, line } = pathAndLine(place);
  // Stormglass cannot parse a lone surrogate.
  return { event, message: Buffer.from(message.slice(0, MAX_MESSAGE)).toString(), file: basename(path), line };
}

/** @param {string} place */
function sourceAt(place) {
  try {
    const { path, line } = pathAndLine(place);
    return readFileSync(path, "utf8").split("\n")[line - 1].trim();
  } catch {
    return "";
  }
}

/** Returns the notice for an assertion that has failed in your own file. @param {any} error */
function assertionOf(error) {
  while (error instanceof NoEffect) error = error.cause;
  if (error?.name !== "AssertionError") return undefined;
  // `assert.rejects` throws from a task of Node.js, and its caller is the next frame.
  const place = places(error).find((it) => !it.startsWith("node:internal/process/task_queues")) ?? "";
  if (isLibrary(place)) return undefined;
  // The first line names the failure, and that of a generated message is the same for all assertions.
  const source = error.generatedMessage ? sourceAt(place) : "";
  return noticeOf("assertion", `${source}\n${error.message}`.trim(), place);
}

/**
 * Returns the error for the history, if this is an assertion of your own.
 * @param {unknown} error @param {object} fields
 */
function reportAssertion(error, fields) {
  const notice = assertionOf(error);
  if (notice) send(encode({ ...notice, ...fields }));
  return notice && `assertion failed at ${notice.file}:${notice.line}`;
}

/** @param {any} error */
function isBug(error) {
  // Drivers and `fetch` also throw these types when a connection breaks, so the place matters.
  const isSuspect = [TypeError, ReferenceError, RangeError, SyntaxError].includes(error?.constructor);
  return error instanceof Mistake || (isSuspect && !error.cause && !isLibrary(origin(error)));
}

/** @param {unknown} error */
function mistake(error) {
  const place = error instanceof Mistake ? "" : ` (${origin(error).split("/").at(-1)})`;
  return `client mistake: ${describe(error)}${place}`;
}

/** @param {any} error @returns {string} */
function describe(error) {
  if (error instanceof NoEffect || error instanceof Mistake) return error.message;
  return error?.cause ? `${error}: ${error.cause}` : String(error);
}

/** Refuses what `JSON.stringify` would silently turn into another value. @param {object} message */
function encode(message) {
  const line = JSON.stringify(message, function (key, value) {
    if (value instanceof Set) return [...value];
    if (value instanceof Map) return Object.fromEntries(value);
    if (value instanceof Promise) throw new Mistake("the result contains a promise; await it");
    if (this[key] instanceof Uint8Array) throw new Mistake("the result contains bytes; convert them");
    if (value === undefined && Array.isArray(this)) throw new Mistake("the result contains undefined; use null");
    if (typeof value !== "number" && typeof value !== "bigint") return value;
    if (Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER) return Number(value);
    throw new Mistake(`the result contains ${value}, which is not a number below 2^53`);
  });
  return `${line}\n`;
}
