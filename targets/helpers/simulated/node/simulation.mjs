// Lets Stormglass step a server through virtual time: pass a class with the methods of `Server` to `serve`.
//
// A seed repeats only if the server uses `Io` for time and random numbers. The event loop never
// runs, so there are no promises and no `setTimeout`. An exception is the node's crash, and
// `console.log` writes to the node's log. This file needs Node.js 26 and no packages. See
// docs/own/simulation.md of Stormglass.
//
// To use a debugger, start the program with the arguments `--replay RUN/events.jsonl NODE`.

import { openSync, readSync, statSync, writeSync } from "node:fs";
import { StringDecoder } from "node:string_decoder";
import { pathToFileURL } from "node:url";

/**
 * A client's operation.
 * @typedef {object} Request
 * @property {number} id Identifies the request in the response.
 * @property {number} client
 * @property {number} number A retry has the same client and number.
 * @property {string} f Such as "read", "write" or "cas".
 * @property {any} [key]
 * @property {any} [value]
 * @property {any} [from] The value that "cas" expects.
 * @property {any} [to] The value that "cas" writes.
 */

/**
 * One node. It is created anew at each start, so only the disk survives a crash.
 * @typedef {object} Server
 * @property {(from: string, message: any) => void} [message] Handles a message from another node.
 * @property {(request: Request) => void} [request] The response, such as `io.ok`, can follow in a later call.
 * @property {(name: string) => void} [timer] Handles a timer of `io.setTimer`.
 * @property {(peer: string) => void} [connected] The peer runs, and both directions are open.
 * @property {(peer: string) => void} [disconnected] The peer has stopped or is cut off.
 * @property {(id: number, ok: boolean) => void} [fsynced] After a failure, nothing becomes durable, so crash.
 * @property {() => {leader?: boolean, term?: number, applied?: number}} [status] Lets faults select the leader.
 * @property {() => object} [state] Describes the node in the message diagram.
 */

/** The effects of this step, each after a comma. */
let effects = "";

/** @param {object} fields */
function effect(fields) {
  effects += `,${JSON.stringify(fields)}`;
}

/**
 * Chris Doty-Humphrey's generator sfc32.
 * @param {number} seed
 */
function generator(seed) {
  let [a, b, c, count] = [0, seed | 0, (seed / 2 ** 32) | 0, 1];
  const bits = () => {
    const sum = (a + b + count++) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = (((c << 21) | (c >>> 11)) + sum) | 0;
    return sum >>> 0;
  };
  for (let round = 0; round < 12; round++) bits();
  return () => (bits() * 2 ** 21 + (bits() >>> 11)) / 2 ** 53;
}

/** A node's network, clock and disk. Values are JSON. */
export class Io {
  /** Monotonic milliseconds since this node's start. */
  now = 0;
  /** Milliseconds since 1970, which clock faults change. */
  wall = 0;
  #fsyncs = 0;

  /** @param {string} me @param {any} start */
  constructor(me, start) {
    /** Such as "n1", or "n1#1a2b3c4d" if it rejoins with an empty disk. */
    this.me = me;
    /** @type {string[]} The first members of the cluster. A node that joins later gets none. */
    this.members = start.members;
    /** @type {Record<string, string>} */
    this.roles = start.roles;
    this.role = this.roles[me.split("#")[0]] ?? "";
    /** @type {Record<string, any>} */
    this.options = start.options;
    /** @type {Record<string, any>} What the disk had at this node's start. */
    this.disk = start.disk;
    /** Like `Math.random`, and follows from the seed. */
    this.random = generator(start.seed);
  }

  /** Sends a message. The diagram labels it by its field `type`. @param {string} to @param {unknown} message */
  send(to, message) {
    effect({ do: "send", to, value: message });
  }

  /** Sends a message to all other `members`. @param {unknown} message */
  broadcast(message) {
    for (const peer of this.members) if (peer !== this.me) this.send(peer, message);
  }

  /**
   * Responds that a request took effect. Without a result, the operation keeps its value.
   * @param {number} request @param {unknown} [result]
   */
  ok(request, result) {
    effect({ do: "ok", id: request, value: result });
  }

  /** Responds that a request had no effect and never will. @param {number} request @param {string} reason */
  fail(request, reason) {
    effect({ do: "fail", id: request, text: reason });
  }

  /**
   * Responds that a request had no effect because it lost against another client, which is no outage.
   * @param {number} request @param {string} reason
   */
  contention(request, reason) {
    effect({ do: "fail", id: request, text: reason, contention: true });
  }

  /** Responds that a "cas" found another value. @param {number} request */
  mismatch(request) {
    this.fail(request, "mismatch");
  }

  /** Like `fail`, and the client tries another node. @param {number} request @param {string} reason */
  redirect(request, reason) {
    effect({ do: "redirect", id: request, text: reason });
  }

  /** Responds that a request may have taken effect or may still do so. @param {number} request @param {string} reason */
  info(request, reason) {
    effect({ do: "info", id: request, text: reason });
  }

  /** Sets a timer that fires once. It replaces a timer of that name. @param {string} name @param {number} ms */
  setTimer(name, ms) {
    if (!Number.isFinite(ms)) throw new RangeError(`a timer cannot wait ${ms} ms`);
    effect({ do: "timer", name, after: Math.max(0, Math.round(ms * 1000)) });
  }

  /** @param {string} name */
  cancelTimer(name) {
    effect({ do: "cancel", name });
  }

  /**
   * Writes to the disk. Unless `fsync` is "explicit", messages and responses wait until the write is durable.
   * @param {string} name @param {unknown} value
   */
  put(name, value) {
    effect({ do: "put", name, value });
  }

  /** @param {string} name */
  delete(name) {
    effect({ do: "delete", name });
  }

  /** Starts to make all earlier writes durable, and returns the id that `fsynced` will get. */
  fsync() {
    effect({ do: "fsync", id: ++this.#fsyncs });
    return this.#fsyncs;
  }

  /** @param {unknown} text */
  log(text) {
    effect({ do: "log", text: String(text) });
  }

  /**
   * Claims that all nodes have this value for, say, the "entry" with the id 7.
   * @param {string} subject @param {number} id @param {unknown} value
   * @param {string} [text] What the node did, such as "committed entry 7".
   */
  agree(subject, id, value, text = "") {
    effect({ do: "agree", name: subject, id, value, text: String(text) });
  }
}

/** Lets a state have the values that JSON refuses or leaves empty. @param {string} _ @param {unknown} value */
function readable(_, value) {
  return typeof value === "bigint" ? String(value) : value instanceof Map || value instanceof Set ? [...value] : value;
}

/** @typedef {{io: Io, records: boolean, server: Server, status?: string, state?: string}} Node */

/** @param {Server} server @param {any} event @returns {unknown} */
function handle(server, event) {
  switch (event.event) {
    case "message":
      return server.message?.(event.from, event.value);
    case "request":
      return server.request?.({ id: event.id, client: event.client, number: event.number, ...event.value });
    case "timer":
      return server.timer?.(event.name);
    case "fsynced":
      return server.fsynced?.(event.id, event.ok);
    case "connected":
      return server.connected?.(event.peer);
    case "disconnected":
      return server.disconnected?.(event.peer);
    default:
      return undefined;
  }
}

/** @param {Node} node @param {any} line @param {new (io: Io) => Server} Kind */
function step(node, line, Kind) {
  node.io.now = line.now / 1000;
  node.io.wall = line.wall / 1000;
  // Libraries use the global generator.
  Math.random = node.io.random;
  for (const event of line.events) {
    if (event.event === "start") node.server = new Kind(node.io);
    else if (handle(node.server, event) instanceof Promise) throw new Error(`the method ${event.event} is async`);
  }
  if (node.server.status) {
    const { leader = false, term = 0, applied = 0 } = node.server.status();
    const status = `,{"do":"status","leader":${Boolean(leader)},"term":${term},"applied":${applied}}`;
    if (status !== node.status) effects += node.status = status;
  }
  if (node.records && node.server.state) {
    const state = `,${JSON.stringify({ do: "state", value: node.server.state() ?? {} }, readable)}`;
    if (state !== node.state) effects += node.state = state;
  }
}

/** @param {any} error */
function describe(error) {
  const frames = String(error?.stack ?? "")
    .split("\n")
    .filter((frame) => /^ +at .*\/.*:\d+:\d+/.test(frame) && !frame.includes(import.meta.url) && !/[ (]node:/.test(frame))
    .map((frame) => frame.replace(`${pathToFileURL(process.cwd())}/`, "").replace(`${process.cwd()}/`, ""));
  const place = frames[0]?.match(/([^ (]+:\d+):\d+\)?$/)?.[1];
  const reason = String(error?.message ?? error).trim().replaceAll(/\s*\n\s*/g, "; ");
  return [`${error?.name ?? "thrown"}${place ? ` at ${place}` : ""}: ${reason}`, ...frames].join("\n");
}

/** @param {number} file @param {string | Uint8Array} text */
function writeAll(file, text) {
  const bytes = Buffer.from(text);
  for (let done = 0; done < bytes.length; ) done += writeSync(file, bytes, done);
  return true;
}

/** @param {number} file */
function* lines(file) {
  const [buffer, decoder] = [Buffer.alloc(1 << 16), new StringDecoder()];
  let rest = "";
  for (let length; (length = readSync(file, buffer)) > 0; ) {
    const complete = decoder.write(buffer.subarray(0, length)).split("\n");
    complete[0] = rest + complete[0];
    rest = complete.pop() ?? "";
    yield* complete;
  }
}

/**
 * Returns the node that a line is for, and creates it at its start.
 * @param {Map<string, Node>} nodes @param {any} line
 */
function nodeOf(nodes, line) {
  const [first] = line.events;
  const node = nodes.get(line.node) ?? { io: new Io(line.node, first), records: first.record, server: {} };
  nodes.set(line.node, node);
  return node;
}

/**
 * Leaves out logs and states, so that you can add them while you debug.
 * @param {{do: string}[]} all
 */
function compared(all) {
  // The text of a crash has line numbers, which any edit changes.
  if (all.some((it) => it.do === "crash")) return ["a crash"];
  return all.filter((it) => it.do !== "log" && it.do !== "state").map((it) => JSON.stringify(it));
}

/**
 * Returns the effects of a recorded step. A debugger stops at an uncaught exception, so only an excused one is caught.
 * @param {Node} node @param {any} line @param {new (io: Io) => Server} Kind @param {string} place
 */
function replayStep(node, line, Kind, place) {
  effects = "";
  if (line.may_crash) {
    try {
      step(node, line, Kind);
    } catch (error) {
      console.error(error);
      effect({ do: "crash" });
    }
  } else {
    const report = () => console.log(`${line.node} stopped at ${place}`);
    process.on("exit", report);
    step(node, line, Kind);
    process.off("exit", report);
  }
  return JSON.parse(`[${effects.slice(1)}]`);
}

/**
 * Gives a node, or all nodes, the events of a stored run. Returns the exit code.
 * @param {new (io: Io) => Server} Kind @param {string[]} args
 */
function replay(Kind, [path = "", only = "", ...rest]) {
  if (rest.length > 0 || !statSync(path, { throwIfNoEntry: false })?.isFile()) {
    console.error("--replay needs the file events.jsonl of a run, and optionally a node");
    return 2;
  }
  /** @type {Map<string, Node>} */
  const nodes = new Map();
  let number = 0;
  let steps = 0;
  for (const text of lines(openSync(path, "r"))) {
    const line = JSON.parse(text);
    const place = `line ${++number} of ${path}`;
    if (line.truncated) console.log("the run went on, but its recording reached the size limit");
    nodes.delete(line.stop);
    if (!line.events || !["", line.node, line.node.split("#")[0]].includes(only)) continue;
    steps++;
    const replayed = compared(replayStep(nodeOf(nodes, line), line, Kind, place));
    const recorded = line.effects ? compared(line.effects) : replayed;
    for (let at = 0; at < Math.max(recorded.length, replayed.length); at++) {
      if (recorded[at] === replayed[at]) continue;
      console.log(`${line.node} differs from the run at ${place}`);
      // The server may have changed the values that it got.
      console.log(`  events    ${JSON.stringify(JSON.parse(text).events).slice(0, 300)}`);
      console.log(`  recorded  ${recorded[at] ?? "nothing more"}\n  replayed  ${replayed[at] ?? "nothing more"}`);
      return 1;
    }
  }
  if (steps === 0) {
    console.error(`${path} has no events of ${only || "any node"}`);
    return 2;
  }
  console.log(`replayed ${steps} steps of ${only || "all nodes"}; all effects are as recorded`);
  return 0;
}

/**
 * Serves Stormglass on standard input and output until it closes them, or obeys `--replay`.
 * @param {new (io: Io) => Server} Kind Its constructor sets a node up from `io.disk`.
 */
export function serve(Kind) {
  if (process.argv[2] === "--replay") {
    process.exitCode = replay(Kind, process.argv.slice(3));
    return;
  }
  // Node.js makes the descriptor of a stream non-blocking when any module first uses the stream.
  for (const stream of /** @type {any[]} */ ([process.stdin, process.stdout])) stream._handle?.setBlocking?.(true);
  process.stdout.write = process.stderr.write = (/** @type {string | Uint8Array} */ text) => writeAll(2, text);
  writeAll(1, '{"stormglass_simulation":1}\n');
  /** @type {Map<string, Node>} */
  const nodes = new Map();
  for (const text of lines(0)) {
    const line = JSON.parse(text);
    if (line.reset) nodes.clear();
    if (line.stop) nodes.delete(line.stop);
    if (!line.node) continue;
    const node = nodeOf(nodes, line);
    effects = "";
    try {
      step(node, line, Kind);
    } catch (error) {
      effect({ do: "crash", text: describe(error) });
    }
    writeAll(1, `[${effects.slice(1)}]\n`);
  }
}
