// Runners ignore some errors, and which ones depends on their version.
import assert from "node:assert/strict";
import { test } from "node:test";
import { JEST, NODE, Project, VITEST, includes } from "./project.mjs";

const PANIC = "the ledger is negative";

for (const runner of [NODE, VITEST]) {
  test(`${runner.name}: a skip excuses a fault without traffic, but no panic`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`
      const storm = useStormglass("server.toml", { shared: true });
      const second = useStormglass("redis");
      test("idle", async (t) => {
        await storm.inject("network:lag=1s@api");
        await second.inject("network:lag=1s");
        t.skip();
      });
      test("block", (t) => second.fault("network:lag=1s", () => t.skip()));
      test("panic", async (t) => {
        await ask(storm, "PANIC");
        t.skip();
      });`);
    assert.deepEqual(await project.run(), { idle: "skipped", block: "skipped", panic: "failed" });
    assert.equal(project.exitCode, 1);
    includes(project.text.panic, PANIC);
  });
}

test("node:test: a subtest with `todo` hides no panic", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    test("parent", async (t) => {
      const storm = await stormglass(t, "server.toml");
      await t.test("later", { todo: true }, () => equal(1, 2));
      await ask(storm, "PANIC");
    });`);
  assert.equal((await project.run()).parent, "failed");
  includes(project.text.parent, PANIC);
});

for (const [name, command] of [["with", ["--test"]], ["without", []]]) {
  test(`node:test: a failure at the stop of a block fails the run ${name} --test`, async (t) => {
    const project = new Project(t, { ...NODE, command });
    project.tests(`
      describe("block", () => {
        const storm = useStormglass("server.toml", { shared: true });
        afterAll(() => ask(storm, "PANIC"));
        test("fine", () => {});
      });`);
    project.start(["it.test.mjs"]);
    const [exitCode] = await project.closed;
    assert.equal(exitCode, 1);
    includes(project.output, PANIC);
  });
}

test("node:test: a hook that fails through its callback fails only its test", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    const storm = useStormglass("redis");
    test("hook", (t) => t.after((_, done) => done(new Error("cannot close"))));
    test("next", (t) => t.after((_, done) => done()));`);
  assert.deepEqual(await project.run(), { hook: "failed", next: "passed" });
  includes(project.text.hook, "cannot close");
});

test("Jest: a fault that would be healed unverified is refused", async (t) => {
  const project = new Project(t, JEST);
  project.tests(`
    const storm = useStormglass("redis", { shared: true });
    describe("during an outage", () => {
      beforeAll(() => storm.inject("kill"));
      test("outage", async () => equal(await ask(storm), "+PONG"));
    });
    describe("after a pause", () => {
      beforeAll(() => storm.fault("pause", () => {}));
      test("block", () => {});
    });
    test.concurrent("concurrent", async () => { await storm.inject("network:lag=1s"); });`);
  assert.deepEqual(await project.run(), { outage: "failed", block: "passed", concurrent: "failed" });
  includes(project.text.outage, "needs a running test");
});
