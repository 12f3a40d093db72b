// The global set-up of Jest and Vitest, and `start`.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Turns } from "../package/lib/suite/turns.js";
import { JEST, NODE, Project, VITEST, includes, onMac, until } from "./project.mjs";

const ENV = '{ env: { APP_URL: "{{ url }}" } }';

test("ordinary files run together, and a file with faults runs alone in its turn", async () => {
  const turns = new Turns();
  const granted = [];
  for (const file of ["a", "b", "faults", "c"]) turns.take(file, { isAlone: file === "faults" }).then(() => granted.push(file));
  for (const [leaving, expected] of [["a", "a b"], ["b", "a b faults"], ["faults", "a b faults c"]]) {
    turns.leave(leaving);
    await setImmediate();
    assert.equal(granted.join(" "), expected);
  }
});

for (const runner of [JEST, VITEST]) {
  const reusedWorkers = runner === JEST ? ["--runInBand", "--detectOpenHandles"] : ["--maxWorkers=2", "--no-isolate"];
  for (const flags of [runner.processes, runner.threads, reusedWorkers]) {
    test(`${runner.name} ${flags.join(" ")}: no file overlaps one with faults, from its import on`, async (t) => {
      const project = new Project(t, runner);
      project.globalSetup(`"redis", ${ENV}`);
      const logged = (kind, source) => `
        const log = (text) => process.getBuiltinModule("fs").appendFileSync("log", text);
        const linger = () => new Promise((resolve) => setTimeout(resolve, 500));
        log("<${kind} "); afterAll(() => log("${kind}> ")); ${source}`;
      for (const n of [1, 2]) {
        // The name has a character at which `readline` ends a line.
        const fault = `test("fault\\u2028${n}", () => storm.fault("kill", async () => { await linger(); equal(await app(), ""); }));`;
        project.tests(logged("fault", `const storm = useStormglass(); ${fault}`), `fault-${n}`);
        project.tests(logged("plain", `test("plain ${n}", async () => { await linger(); equal(await app(), "+PONG"); });`), `plain-${n}`);
      }
      await project.passes(4, flags);
      assert.match(project.read("log"), /^(<fault fault> |<plain plain> |<plain <plain plain> plain> )+$/);
    });
  }

  for (const ending of ['throw new Error("broken");', 'test.skip("skipped", () => {});']) {
    test(`${runner.name}: a file without hooks ends its turn: ${ending}`, async (t) => {
      const project = new Project(t, runner);
      project.globalSetup(`"redis", ${ENV}`);
      project.tests(`announce("joined", true); ${ending}`, "other");
      project.tests(`
        beforeAll(() => awaitFile("joined"), 60000);
        const helper = useStormglass;
        const storm = helper();
        test("fault", () => storm.fault("kill", async () => equal(await app(), "")));`);
      assert.equal((await project.run(runner === JEST ? runner.processes : reusedWorkers)).fault, "passed");
    });
  }

  test(`${runner.name}: a panic in an ordinary test fails the run`, async (t) => {
    const project = new Project(t, runner);
    project.globalSetup(`"server.toml", ${ENV}`);
    project.tests('test("plain", () => app("PANIC"));');
    project.start(runner === JEST ? ["--forceExit"] : []);
    assert.deepEqual(await project.closed, [1, null]);
    includes(project.output, "the ledger is negative");
  });

  test(`${runner.name}: the suite's servers end with a killed runner`, async (t) => {
    const project = new Project(t, runner);
    project.globalSetup(`"server.toml", ${ENV}`);
    const source = `const storm = useStormglass();
      test("pause", () => storm.fault("pause=10m", () => announce("paused", true)));`;
    for (const name of ["running", "waiting"]) project.tests(source, name);
    project.start(runner.processes);
    await until(() => project.read("paused"));
    project.child.kill("SIGKILL");
    await until(() => assert.deepEqual(project.processes(), []));
  });

  test(`${runner.name}: a Mac runs the project's set-up and ordinary tests with their own variables only with consent`, async (t) => {
    const project = onMac(t, runner, undefined);
    project.env.APP_URL = "own";
    project.globalSetup(`"redis", ${ENV}, () => { process.env.APP_URL += ", prepared"; }`);
    project.tests(`
      describe("faults", () => { const storm = useStormglass(); test("fault", () => ask(storm)); });
      test("plain", () => equal(process.env.APP_URL, "own, prepared"));`);
    project.start();
    assert.notEqual((await project.closed)[0], 0);
    includes(project.output, "the real servers of APP_URL");
    project.output = "";
    project.env.STORMGLASS_KEEP_ENV = "1";
    assert.deepEqual(await project.run(), { fault: runner === JEST ? "pending" : "skipped", plain: "passed" });
  });

  test(`${runner.name}: without the set-up, the error names it`, async (t) => {
    const project = new Project(t, runner);
    project.tests('useStormglass(); test("fault", () => {});');
    await project.run();
    assert.equal(project.exitCode, 1);
    includes(project.output, '`globalSetup` from "stormglass/setup"');
  });
}

test("Vitest: the fixture needs no target, and the variables win over Vitest's own", async (t) => {
  const project = new Project(t, VITEST);
  project.globalSetup(`"redis", ${ENV}`, { env: { APP_URL: "unused" }, setupFiles: ["./own.mjs"] });
  project.write("own.mjs", "process.env.SEEN = process.env.APP_URL;");
  project.tests('stormTest()("fixture", async ({ storm }) => equal(process.env.SEEN, await storm.url()));');
  await project.passes(1);
});

test("Vitest: the fault of a worker that has died is healed for the next file", async (t) => {
  const project = new Project(t, VITEST);
  project.globalSetup(`"redis", ${ENV}`);
  const source = `const storm = useStormglass();
    test("dies or continues", async () => {
      if (await app("INCR files") === ":2") return announce("continued", true);
      await storm.inject("pause");
      process.kill(process.pid, "SIGKILL");
    });`;
  for (const name of ["a", "b"]) project.tests(source, name);
  project.start(VITEST.processes);
  await project.closed;
  assert.equal(project.read("continued"), "true");
});

test("`start` sets and restores variables, and `stop` reports a fault without effect", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    import { start } from "stormglass/setup";
    test("start", async () => {
      await assert.rejects(start("redis", { env: { A: "{{ uri }}" } }), /unknown placeholder .uri/);
      await assert.rejects(start("redis", { env: { A: "{{ db.url }}" } }), /unknown .*db/);
      const storm = await start("redis", { env: { CACHE: "{{ host }}:{{ n1.port }}" } });
      equal(process.env.CACHE, await storm.address());
      await storm.inject("network:reset", { when: "after:call" });
      await assert.rejects(storm.stop(), /network:reset/);
      equal(process.env.CACHE, undefined);
    });`);
  await project.passes(1);
});
