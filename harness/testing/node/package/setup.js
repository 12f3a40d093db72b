// Starts a deployment outside tests: for a whole suite, or for a script. The calls are documented in setup.d.ts.
"use strict";

const { writeSync } = require("node:fs");
const { basename, resolve } = require("node:path");
const { Deployments, END_MS } = require("./lib/deployment.js");
const { exportVariables, fillTemplates, validateTemplates } = require("./lib/environment.js");
const { StormglassError } = require("./lib/failure.js");
const { whyUnsupported } = require("./lib/program.js");
const { createStorm } = require("./lib/storm.js");
const { Host } = require("./lib/suite/host.js");

/** @typedef {import("./lib/types.js").Target} Target */
/** @typedef {import("./lib/types.js").StartOptions} StartOptions */
/** @typedef {{setting: string, link: InstanceType<typeof import("./lib/link.js").Link>, stop: () => Promise<void>}} Suite */

/** Lets the ordinary tests run with the old values of `env` where no deployment can start. */
const KEEP_ENV = "STORMGLASS_KEEP_ENV";

/** @type {Suite | undefined} Jest repeats the global set-up in watch mode, and each project can have one. */
let running;

/**
 * @param {Target} target
 * @param {StartOptions} options
 * @param {string} directory Relative paths start here.
 */
async function deploy(target, { env = {}, ...options }, directory) {
  validateTemplates(env);
  const deployments = new Deployments(target, { ...options, shared: true }, { isWorkerProcess: Boolean(process.send) });
  await deployments.startShared(resolve(directory, "package.json"));
  const span = deployments.current();
  try {
    const variables = await fillTemplates(env, createStorm(() => span));
    const undo = exportVariables(variables);
    return { deployments, span, variables, stop: () => deployments.stopShared().finally(undo) };
  } catch (error) {
    await deployments.stopShared();
    throw error;
  }
}

/** @type {(target: Target, options?: StartOptions) => Promise<object>} */
async function start(target, options = {}) {
  const { deployments, span, stop } = await deploy(target, options, ".");
  // As in a test, a fault that has had no effect is an error at the end.
  const test = await deployments.begin({ name: basename(process.argv[1] ?? "node"), file: span.file });
  /** @type {Promise<void> | undefined} */
  let stopping;
  const storm = createStorm(() => test);
  return Object.assign(storm, { stop: () => (stopping ??= deployments.end(test).finally(stop)) });
}

/**
 * Returns nothing if an earlier set-up has started the suite.
 * @type {(target: Target, options: StartOptions, directory: string) => Promise<Suite | undefined>}
 */
async function startSuite(target, options, directory) {
  const setting = JSON.stringify([target, String(target), options]);
  if (running?.setting === setting) return undefined;
  if (running) throw new StormglassError("another `globalSetup` has a different target or options; a run can have only one");
  const { span, variables, stop } = await deploy(target, options, directory);
  const host = new Host(span, variables);
  await host.listen();
  running = {
    setting,
    link: /** @type {InstanceType<typeof import("./lib/link.js").Link>} */ (span.link),
    stop() {
      running = undefined;
      host.close();
      return stop();
    },
  };
  return running;
}

/** @type {(files: string[], name: string) => void} */
function runFirst(files, name) {
  const file = resolve(__dirname, "lib/suite", name);
  if (!files.includes(file)) files.unshift(file);
}

/** @type {(target: Target, options: StartOptions, config: any) => Promise<undefined>} */
async function setUpJest(target, options, config) {
  runFirst(config.setupFiles, "jest-join.js");
  runFirst(config.setupFilesAfterEnv, "jest-wait.js");
  const suite = await startSuite(target, options, config.rootDir);
  if (!suite) return;
  // A set-up cannot add a teardown. This comes after that of the project, also with --forceExit.
  process.once("exit", (code) => {
    const { result, error } = suite.link.stopSync(END_MS);
    if (result?.passed) return;
    // With --forceExit, Jest has disabled the console.
    writeSync(process.stderr.fd, `Stormglass: the final check of the deployment has failed\n${error ?? result.text}\n`);
    // A later listener of Jest would overwrite `exitCode`.
    process.exit(code || 1);
  });
}

/** @type {(target: Target, options: StartOptions, project: any) => Promise<() => Promise<void>>} */
async function setUpVitest(target, options, project) {
  // By default, the project's own set-up files would run while ours waits.
  project.vitest.config.sequence.setupFiles = "list";
  // All projects inherit the variables.
  for (const { config } of project.vitest.projects) {
    if (!config.browser?.enabled) runFirst(config.setupFiles, "vitest-join.mts");
  }
  const suite = await startSuite(target, options, project.config.root);
  return async () => {
    try {
      await suite?.stop();
    } catch (error) {
      // Vitest only prints the error of a teardown.
      process.exitCode = 1;
      throw error;
    }
  };
}

/** @type {(target: Target, options?: StartOptions, prepare?: Function) => (...context: any[]) => Promise<unknown>} */
function globalSetup(target, options = {}, prepare = () => {}) {
  if (typeof options !== "object" || typeof prepare !== "function") {
    throw new StormglassError("`globalSetup` takes a target, an object of options and a function, in this order");
  }
  return async (...context) => {
    const [project, jestConfig] = context;
    if (!project?.vitest && !jestConfig?.setupFiles) {
      throw new StormglassError("this function needs the arguments of Jest's or Vitest's global set-up; elsewhere, use `start`");
    }
    const reason = whyUnsupported();
    if (reason) {
      const names = Object.keys(options.env ?? {}).join(", ");
      if (!names || process.env[KEEP_ENV]) return prepare(...context);
      throw new StormglassError(
        `${reason}. Here, tests would use the real servers of ${names}; if they may change the data there, set ${KEEP_ENV}=1`,
      );
    }
    const stop = await (project.vitest ? setUpVitest(target, options, project) : setUpJest(target, options, jestConfig));
    let tearDown;
    try {
      tearDown = await prepare(...context);
    } catch (error) {
      await stop?.();
      throw error;
    }
    return async () => {
      try {
        if (typeof tearDown === "function") await tearDown();
      } finally {
        await stop?.();
      }
    };
  };
}

module.exports = { StormglassError, globalSetup, start };
