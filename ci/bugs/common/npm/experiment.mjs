// Starts the servers, workers and clients of a script that repeats a bug. They all end with the script.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

export const HOST = "127.0.0.1";
const SHOWN = 10;
const NOBODY = 65534;
const START_SECONDS = 120;

/** Holds the data of the servers. */
export const directory = mkdtempSync(join(tmpdir(), "bug-"));
/** @type {Program[]} */
const programs = [];

process.on("SIGINT", () => process.exit(1));
process.on("SIGTERM", () => process.exit(1));
process.on("exit", () => {
  for (const program of programs) program.signal("SIGKILL");
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

/** Ends the script with the exit code that cases.py expects. @param {boolean} isShown */
export function conclude(isShown) {
  console.log(isShown ? "The bug showed." : "The bug did not show.");
  process.exit(isShown ? SHOWN : 0);
}

/** Returns whether the condition held in time. @param {number} seconds @param {() => unknown} condition */
export async function within(seconds, condition) {
  const deadline = Date.now() + seconds * 1000;
  while (Date.now() < deadline) {
    if (await condition()) return true;
    await sleep(100);
  }
  return false;
}

/** Waits for a step that must work in both versions. @param {() => unknown} condition */
export async function until(condition) {
  const hasHeld = await within(START_SECONDS, condition);
  if (!hasHeld) throw new Error(`timed out while waiting for ${condition}`);
}

/** Listens on a free port, and returns it. @param {import("node:net").Server} server */
export async function listen(server) {
  server.listen(0, HOST);
  await once(server, "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

export async function freePort() {
  const server = createServer();
  const port = await listen(server);
  server.close();
  return port;
}

/** A process group and its output. */
export class Program {
  /** @type {string[]} */
  lines = [];
  isRunning = true;

  /** @param {(string | number)[]} command @param {import("node:child_process").SpawnOptions} [options] */
  constructor(command, options) {
    const [name, ...args] = command.map(String);
    this.process = spawn(name, args, { ...options, stdio: "pipe", detached: true });
    this.process.on("close", () => (this.isRunning = false));
    for (const input of [this.process.stdout, this.process.stderr]) {
      createInterface({ input }).on("line", (line) => {
        this.lines.push(line);
        console.log(`${name} ${this.process.pid}: ${line}`);
      });
    }
    programs.push(this);
  }

  /** @param {string} text */
  hasPrinted(text) {
    return this.lines.some((line) => line.includes(text));
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    if (!this.isRunning || !this.process.pid) return;
    try {
      process.kill(-this.process.pid, signal);
    } catch {
      // The group has just ended.
    }
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal) {
    this.signal(signal);
    await until(() => !this.isRunning);
  }
}

/** Runs the case's client.mjs, so that the script and the hunt use the library in the same way. */
class ClientProgram extends Program {
  requests = 0;

  /** @param {string} f @param {unknown} value @returns {Promise<{type: string, value?: any}>} */
  async call(f, value = null) {
    const id = this.requests++;
    const answer = () => this.lines.find((line) => line.startsWith(`{"id":${id},`));
    this.process.stdin.write(`${JSON.stringify({ id, f, value })}\n`);
    await until(answer);
    return JSON.parse(String(answer()));
  }

  /** @param {string} f @param {unknown} value */
  async succeeds(f, value = null) {
    const answer = await this.call(f, value);
    return answer.type === "ok";
  }
}

/** @param {number} port */
export async function startClient(port) {
  const client = new ClientProgram(["node", "client.mjs"]);
  await client.call("hello", { address: `${HOST}:${port}`, op_timeout_ms: 5000 });
  return client;
}

/** @param {number} port */
export function startWorker(port) {
  return new Program(["node", "worker.mjs", HOST, port]);
}

/** @param {number} port */
export async function startRedis(port) {
  const storage = ["--dir", directory, "--appendonly", "yes", "--appendfsync", "always"];
  const server = new Program(["redis-server", "--bind", HOST, "--port", port, ...storage]);
  await until(() => server.hasPrinted("Ready to accept connections"));
  return server;
}

/** @param {number} port */
export async function startPostgres(port) {
  const version = readdirSync("/usr/lib/postgresql").at(-1);
  const bin = `/usr/lib/postgresql/${version}/bin`;
  // PostgreSQL refuses to run as root.
  const uid = process.getuid?.() === 0 ? NOBODY : undefined;
  const options = { uid, cwd: directory };
  chmodSync(directory, 0o1777);
  execFileSync(`${bin}/initdb`, ["--pgdata=db", "--username=postgres", "--auth=trust", "--no-sync"], options);
  const server = new Program([`${bin}/postgres`, "-D", "db", "-h", HOST, "-p", port, "-k", ""], options);
  await until(() => server.hasPrinted("ready to accept connections"));
  return server;
}
