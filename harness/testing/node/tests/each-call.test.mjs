import assert from "node:assert/strict";
import { test } from "node:test";
import { JEST, NODE, Project, RUNNERS, VITEST, includes } from "./project.mjs";

const BANK = `
  const storm = useStormglass("redis", { shared: true });
  const send = async (request) => (await ask(storm, request)) || Promise.reject(new Error("connection lost"));
  const balance = async (name) => Number((await send("INCRBY " + name + " 0")).slice(1));
  const halves = () => send("DECRBY a 30").then(() => send("INCRBY b 30"));
  const check = (transfer) => storm.eachCall(async (block) => {
    await send("MSET a 100 b 0");
    await block(transfer);
    equal((await balance("a")) + (await balance("b")), 100);
  });`;

/** Each test's name begins with its right result. */
async function check(project) {
  const results = Object.entries(await project.run());
  assert.notEqual(results.length, 0);
  assert.deepEqual(results.filter(([name, status]) => !name.startsWith(status)), []);
}

for (const runner of RUNNERS) {
  test(`${runner.name}: eachCall swallows only the error of its fault`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`${BANK}
      test("failed half", () => check(halves));
      test("passed atomic", () => check(() => send("MSET a 70 b 30")));
      test("failed assertion", () => check(async () => equal(await ask(storm, "SET c 1"), "+OK")));
      test("failed own error", () => check(() => send("SET c 1").then(JSON.parse)));
      test("failed no call", () => check(() => {}).catch(() => {}));
      test("failed no block", () => storm.eachCall(() => {}));
      test("failed no await", () => storm.eachCall((block) => void block(halves).catch(() => {})));`);
    await check(project);
    assert.match(project.text["failed half"], /70.*STORMGLASS_CALL='after:/s);
  });

  test(`${runner.name}: only an explicit check excuses a fault that did not happen`, async (t) => {
    const project = new Project(t, runner);
    const matchers = `
      test("failed bare matcher", () => expect(storm.inject("partiton")).rejects.toThrow());
      test("passed matcher with text", () => expect(storm.inject("partiton")).rejects.toThrow("partiton"));
      test("failed matcher for the application", () => expect(idle()).rejects.toThrow(/reset/));
      test("passed matcher with class", () => expect(idle()).rejects.toThrow(StormglassError));
      const known = test.${runner === VITEST ? "fails" : "failing"};
      known("failed known", idle);
      known("passed known", () => check(halves));`;
    project.tests(`${BANK}
      const { StormglassError } = ${runner === JEST ? "require" : "await import"}("stormglass/setup");
      const idle = () => storm.fault("network:reset", { when: "after:call(INCR)" }, () => {});
      test("failed bare", () => assert.rejects(storm.inject("partiton")));
      test("failed broad", () => assert.rejects(storm.inject("partiton"), Error));
      test("passed class", () => assert.rejects(idle(), StormglassError));
      test("passed pattern", () => assert.rejects(storm.inject("partiton"), /partiton/));
      test("passed expect", () => idle().catch((error) => error.expect()));
      ${runner === NODE ? "" : matchers}`);
    await check(project);
  });

  test(`${runner.name}: a fault that nothing could notice is a warning, unless the test is strict`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`
      for (const strict of [false, true]) describe("idle", () => {
        const storm = useStormglass("redis", { strict, logIgnore: ["-a text"] });
        test(strict ? "failed" : "passed", () => storm.fault("pause", () => {}));
      });`);
    await check(project);
    assert.match(project.output, /Stormglass warning.*pause/);
  });
}

test("a trial that hangs is abandoned, and a handle names its call", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`${BANK}
    test("failed", () => check(() => send("MSET a 70 b 30").catch(async () => (await balance("b")) || new Promise(() => {}))));
    test("passed", async () => {
      const fault = await storm.fault("network:reset", { when: "after:call" }, (fault) => ask(storm, "INCR n").then(() => fault));
      assert.ok(fault.evidence.network_call.name);
    });`);
  await check(project);
  includes(project.text.failed, "the trial did not end");
});

test("node:test: `todo` does not hide a fault that did not happen", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`${BANK} test("later", { todo: true }, () => storm.inject("partiton"));`);
  await project.run();
  assert.equal(project.exitCode, 1);
});
