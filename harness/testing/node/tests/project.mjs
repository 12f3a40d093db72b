// A user's project: writes test files, and runs them in a real runner.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";

const PATIENCE_MS = 120_000;
const FIXTURES = join(import.meta.dirname, "fixtures");
export const bin = (name) => join(process.env.PROJECTS, "node_modules/.bin", name);

const ESM = 'import assert from "node:assert/strict"; import { announce, app, ask, awaitFile } from "./client.cjs";';
export const NODE = {
  name: "node:test",
  suffix: "test.mjs",
  command: [
    ...["--test", "--test-reporter=spec", "--test-reporter-destination=stdout"],
    ...["--test-reporter=./reporter.mjs", "--test-reporter-destination=results.json"],
  ],
  processes: ["--test-concurrency=2"],
  imports: `${ESM} import { stormglass, useStormglass } from "stormglass/node-test";
    import { after as afterAll, afterEach, before as beforeAll, describe, test } from "node:test";
    const equal = assert.deepEqual; const timed = (name, timeout, body) => test(name, { timeout }, body);`,
};
export const JEST = {
  name: "Jest",
  suffix: "test.js",
  command: [bin("jest"), "--json", "--outputFile=results.json", "--transform={}", "--cacheDirectory=cache"],
  processes: ["--maxWorkers=2"],
  threads: ["--maxWorkers=2", "--workerThreads"],
  imports: `const assert = require("node:assert/strict"); const { announce, app, ask, awaitFile } = require("./client.cjs");
    const { stormTest, useStormglass } = require("stormglass/jest"); jest.setTimeout(60000);
    const equal = (a, b) => expect(a).toEqual(b); const timed = (name, timeout, body) => test(name, body, timeout);`,
};
export const VITEST = {
  name: "Vitest",
  suffix: "test.mjs",
  command: [bin("vitest"), "run", "--reporter=default", "--reporter=json", "--outputFile=results.json", "--testTimeout=60000"],
  processes: ["--maxWorkers=2", "--pool=forks"],
  threads: ["--maxWorkers=2", "--pool=threads"],
  imports: `${ESM} import { stormTest, useStormglass } from "stormglass/vitest";
    import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
    const equal = assert.deepEqual; const timed = (name, timeout, body) => test(name, { timeout }, body);`,
};
export const RUNNERS = [NODE, JEST, VITEST];

/** Repeats assertions until they hold. */
export async function until(check) {
  const deadline = Date.now() + PATIENCE_MS / 2;
  for (;;) {
    try {
      return check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await setTimeout(50);
  }
}

/** A process can exit at any moment. */
export function unlessGone(action, fallback) {
  try {
    return action();
  } catch {
    return fallback;
  }
}

export class Project {
  output = "";
  text = {};

  constructor(t, runner) {
    this.runner = runner;
    this.path = fs.mkdtempSync(join(process.env.PROJECTS, "a project-"));
    this.env = { ...process.env, PROJECT_MARKER: this.path, NODE_TEST_CONTEXT: undefined, NO_COLOR: "1" };
    fs.cpSync(FIXTURES, this.path, { recursive: true });
    this.write("package.json", "{}");
    this.server("server.toml", 0);
    t.after(() => {
      if (t.error) t.diagnostic(this.output);
      for (const pid of this.processes()) unlessGone(() => process.kill(pid, "SIGKILL"));
    });
  }

  write(name, text) {
    fs.writeFileSync(join(this.path, name), text);
  }

  read(name) {
    return fs.readFileSync(join(this.path, name), "utf8");
  }

  server(name, delayMs) {
    const args = JSON.stringify(["{{ here }}/server.cjs", String(delayMs)]);
    this.write(name, `[role.api]\ncommand = "${process.execPath}"\nargs = ${args}\nport = 7000\n`);
  }

  tests(source, name = "it") {
    this.write(`${name}.${this.runner.suffix}`, `${this.runner.imports}\n${source}`);
  }

  /** `source` has the arguments of `globalSetup`. */
  globalSetup(source, config = {}) {
    const settings = JSON.stringify({ globalSetup: "./setup.mjs", ...config });
    this.write("setup.mjs", `import { globalSetup } from "stormglass/setup"; export default globalSetup(${source});`);
    if (this.runner === JEST) this.write("jest.config.json", settings);
    else this.write("vitest.config.mjs", `export default { test: ${settings} };`);
  }

  /** Returns `FILE:LINE` of the line with this text. */
  placeOf(text) {
    const file = `it.${this.runner.suffix}`;
    const lines = this.read(file).split("\n");
    return `${file}:${lines.findIndex((line) => line.includes(text)) + 1}`;
  }

  start(flags = []) {
    const settings = { cwd: this.path, env: this.env, detached: true, timeout: PATIENCE_MS, killSignal: "SIGKILL" };
    this.child = spawn(process.execPath, [...this.runner.command, ...flags], settings);
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.on("data", (text) => (this.output += stripVTControlCharacters(String(text))));
    }
    this.closed = once(this.child, "close");
  }

  /** Returns the status of each test. */
  async results() {
    [this.exitCode] = await this.closed;
    assert.notEqual(this.exitCode, null, "the runner did not exit");
    assert.doesNotMatch(this.output, /did not exit|open handle|Unhandled/);
    const statuses = {};
    for (const file of JSON.parse(this.read("results.json")).testResults) {
      for (const { title, status, failureMessages } of file.assertionResults) {
        statuses[title] = status;
        this.text[title] = failureMessages.join("\n");
      }
    }
    return statuses;
  }

  run(flags) {
    this.start(flags);
    return this.results();
  }

  async passes(count, flags) {
    assert.deepEqual(Object.values(await this.run(flags)), Array(count).fill("passed"));
    assert.equal(this.exitCode, 0);
  }

  /** Returns the processes that have this project's marker. */
  processes() {
    const pids = fs.readdirSync("/proc").map(Number).filter(Boolean);
    const environment = (pid) => unlessGone(() => fs.readFileSync(`/proc/${pid}/environ`, "utf8"), "");
    return pids.filter((pid) => environment(pid).includes(`PROJECT_MARKER=${this.path}\0`));
  }
}

/** Only the library sees the other platform, because the runners would look for their own native modules. */
export function onMac(t, runner, CI) {
  const project = new Project(t, runner);
  Object.assign(project.env, { STORMGLASS: undefined, CI });
  const library = join(project.path, "node_modules/stormglass");
  fs.cpSync(join(process.env.PROJECTS, "node_modules/stormglass"), library, { recursive: true });
  const file = join(library, "lib/program.js");
  fs.writeFileSync(file, fs.readFileSync(file, "utf8").replaceAll("process.platform", '"darwin"'));
  return project;
}

export function includes(text, part) {
  assert.ok(text.includes(part), `\`${part}\` is missing from:\n${text.slice(0, 3000)}`);
}
