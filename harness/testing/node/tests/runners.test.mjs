import assert from "node:assert/strict";
import { test } from "node:test";
import { JEST, NODE, Project, RUNNERS, VITEST, includes } from "./project.mjs";

for (const runner of RUNNERS) {
  test(`${runner.name}: each failure on a shared deployment belongs to its own test`, async (t) => {
    const project = new Project(t, runner);
    project.tests(String.raw`
      const storm = useStormglass("server.toml", { shared: true });
      const ping = async () => equal(await ask(storm), "+PONG");
      beforeAll(ping);
      afterAll(async () => announce("last", await ask(storm)));
      test("before", ping);
      test("panic", async () => { await ask(storm, "PANIC"); });
      test("after", ping);
      test("block", () => storm.fault("pause", () => equal(1, 2)));
      test("caught", async () => {
        await storm.fault("pause", () => equal(1, 2)).catch(() => {});
        throw new Error("half a pair: \ud83d");
      });
      test("string", () => storm.fault("partition", () => { throw "no error"; }));
      test("typo", async () => { await storm.inject("pause@nowhere"); });
      timed("timeout", 1500, () => storm.fault("pause=10m", () => {}));
      test("next", ping);`);
    const results = await project.run();
    const failed = Object.keys(results).filter((name) => results[name] !== "passed");
    assert.deepEqual(failed, ["panic", "block", "caught", "string", "typo", "timeout"]);
    includes(project.text.panic, "the ledger is negative");
    includes(project.text.block, "active faults: pause");
    includes(project.text.caught, "healed faults: pause");
    includes(project.text.typo.match(/\n +at .*/)[0], project.placeOf("nowhere"));
    includes(project.output, "active faults: partition");
    includes(project.output, "active faults: pause=10m");
    assert.equal(project.read("last"), '"+PONG"');
  });

  test(`${runner.name}: a failure at the stop fails the run`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`
      const storm = useStormglass("server.toml", { shared: true });
      afterAll(async () => { await ask(storm, "PANIC"); });
      test("fine", () => {});`);
    assert.equal((await project.run()).fine, "passed");
    assert.equal(project.exitCode, 1);
    includes(project.output, "the ledger is negative");
  });

  for (const kind of ["processes", "threads"].filter((kind) => runner[kind])) {
    test(`${runner.name}: parallel ${kind} have their own servers`, async (t) => {
      const project = new Project(t, runner);
      const source = (own, other) => `
        const storm = useStormglass("redis", { strict: false });
        afterEach(async () => equal(await ask(storm), "+PONG"));
        test("${own}", async () => {
          equal(await ask(storm, "INCR visits"), ":1");
          announce("${own}", true);
          await storm.fault("pause", () => awaitFile("${other}"));
        });`;
      project.tests(source("a", "b"), "a");
      project.tests(source("b", "a"), "b");
      await project.passes(2, runner[kind]);
    });
  }
}

const MEET = `
  const meet = (own, other) => async ({ storm }) => {
    equal(await ask(storm, "INCR visits"), ":1");
    announce(own, true);
    await awaitFile(other);
  };`;

for (const runner of [JEST, VITEST]) {
  test(`${runner.name}: concurrent tests, slow starts and fake timers work`, async (t) => {
    const project = new Project(t, runner);
    project.server("slow.toml", 1000);
    project.tests(`${MEET}
      const withRedis = stormTest("redis");
      withRedis.concurrent("a", meet("a", "b"));
      withRedis.concurrent("b", meet("b", "a"));
      withRedis.concurrent("late", ({ storm }) => storm.fault("pause", () => ask(storm)), 1500);
      stormTest("slow.toml").concurrent("fixture", ({ storm }) => equal(storm.nodes.length, 1), 900);
      describe("hooks", () => {
        const storm = useStormglass("slow.toml");
        timed("fake", 900, async () => {
          ${runner === JEST ? "jest" : "vi"}.useFakeTimers();
          let attempts = 0;
          await storm.eventually(() => ++attempts === 2);
        });
      });`);
    const results = await project.run(runner === JEST ? ["--detectOpenHandles"] : []);
    assert.deepEqual(results, { a: "passed", b: "passed", late: "failed", fixture: "passed", fake: "passed" });
    includes(project.output, "active faults: pause");
  });
}

test("Vitest: a shared fixture keeps its data over a retry, and survives a skip", async (t) => {
  const project = new Project(t, VITEST);
  project.tests(`
    const shared = stormTest("redis", { shared: true });
    shared("skip", ({ storm, skip }) => storm.fault("pause", () => skip()));
    describe("twice", { retry: 1 }, () => {
      shared("retry", async ({ storm }) => equal(await ask(storm, "INCR visits"), ":2"));
    });
    shared.concurrent("first", ({ storm }) => ask(storm));
    shared.concurrent("second", ({ storm }) => ask(storm));`);
  // The project's limit for hooks must not apply to the start or the stop.
  const results = await project.run(["--hookTimeout=1"]);
  assert.doesNotMatch(project.output, /Hook timed out/);
  assert.deepEqual(results, { skip: "skipped", retry: "passed", first: "passed", second: "failed" });
  includes(project.text.second, "concurrent tests need");
});

test("node:test: concurrent tests, subtests and the test's own hooks work", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`${MEET}
    describe("concurrent", { concurrency: 2 }, () => {
      test("a", async (t) => meet("a", "b")({ storm: await stormglass(t, "redis") }));
      test("b", async (t) => meet("b", "a")({ storm: await stormglass(t, "redis") }));
    });
    let storm;
    describe("shared", () => {
      storm = useStormglass("redis", { shared: true });
      afterAll(() => ask(storm));
      test("parent", (t) => t.test("child", () => ask(storm)));
    });
    test("stopped", () => assert.rejects(storm.url(), /no deployment is running/));
    test("hook", async (t) => {
      const own = await stormglass(t, "redis");
      t.after(async () => equal(await ask(own), "+PONG"));
    });`);
  await project.passes(6);
});

test("node:test: a test that times out during the start injects nothing", async (t) => {
  const project = new Project(t, NODE);
  project.tests('timed("early", 1, async (t) => (await stormglass(t, "redis")).inject("pause"));');
  assert.deepEqual(await project.run(), { early: "failed" });
  assert.doesNotMatch(project.output, /faults.*pause/);
  assert.deepEqual(project.processes(), []);
});
