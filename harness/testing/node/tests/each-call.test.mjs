import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { JEST, NODE, Project, RUNNERS, VITEST, includes } from "./project.mjs";

const BANK = `
  const storm = useStormglass("redis", { shared: true });
  const send = async (request) => (await ask(storm, request)) || Promise.reject(new Error("connection lost"));
  const balance = async (name) => Number((await send("INCRBY " + name + " 0")).slice(1));
  const halves = () => send("DECRBY a 30").then(() => send("INCRBY b 30"));
  const check = (transfer, options) => storm.eachCall(async (block) => {
    await send("MSET a 100 b 0");
    await block(transfer);
    equal((await balance("a")) + (await balance("b")), 100);
  }, options);`;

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
    assert.match(project.output, /Stormglass in "passed atomic": \S/);
  });

  test(`${runner.name}: an uncaught error fails its trial`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`${BANK}
      const raise = () => { throw new Error("no listener"); };
      const onLoss = (react) => () => send("MSET a 70 b 30").catch(react);
      test("failed exception", () => check(onLoss(() => process.nextTick(raise))));
      test("failed rejection", () => check(onLoss(() => void Promise.reject(new Error("no listener")))));
      test("failed callback", () => check(onLoss(() => new Promise(() => setTimeout(raise)))));
      test("failed late", () => storm.eachCall(async (block) => {
        await block(() => send("SET c 1"));
        if (!block.succeeded) setTimeout(raise, 5);
      }));
      test("failed at first", () => check(() => new Promise(() => setTimeout(raise))));
      test("passed", () => check(onLoss(() => {}), { faults: "reset" }));`);
    await check(project);
    for (const name of ["exception", "rejection", "callback", "late"]) {
      assert.match(project.text[`failed ${name}`], /would have crashed with an un.*no listener.*failed at 2 of 2 points.*STORMGLASS_CALL='/s);
    }
    includes(project.text["failed rejection"], "an unhandled rejection");
    includes(project.text["failed at first"], "would have crashed");
    assert.doesNotMatch(project.output, /asynchronous activity/);
  });

  test(`${runner.name}: the runner gets its uncaught errors back, also after a timeout`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`${BANK}
      test("passed", () => check(() => send("MSET a 70 b 30")));
      timed("timeout", 100, () => storm.eachCall(() => new Promise(() => {})));
      test("stray", async () => {
        process.nextTick(() => { throw new Error("stray" + " error"); });
        await ask(storm);
      });`);
    project.start();
    await project.closed;
    includes(project.output, "stray error");
    assert.doesNotMatch(project.output, /would have crashed/);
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

  test(`${runner.name}: a fault that nothing could notice fails, unless strict is off`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`
      for (const strict of [false, true, undefined]) describe("idle", () => {
        const storm = useStormglass("redis", { strict, logIgnore: ["-a text"] });
        test((strict === false ? "passed " : "failed ") + strict, () => storm.fault("pause", () => {}));
      });`);
    await check(project);
    assert.match(project.output, /Stormglass warning.*pause/);
  });
}

test("an uncaught error fails only its own of two concurrent tests", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    describe("both", { concurrency: true }, () => {
      for (const name of ["failed", "passed"]) test(name, async (t) => {
        const storm = await stormglass(t, "redis");
        await storm.eachCall(async (block) => {
          await awaitFile(name === "failed" ? "waiting" : ".");
          if (name === "passed") announce("waiting", true);
          if (name === "failed") setTimeout(() => { announce("thrown", true); throw new Error("no listener"); });
          await awaitFile("thrown");
          await block(() => ask(storm, "SET c 1"));
        }, { faults: "reset" });
      });
    });`);
  await check(project);
});

test("Vitest: an error that the application's own listener takes is no crash", async (t) => {
  const project = new Project(t, VITEST);
  project.tests(`${BANK}
    process.on("unhandledRejection", () => {});
    test("passed", () => check(() => send("MSET a 70 b 30").catch((error) => void Promise.reject(error))));`);
  await check(project);
});

test("eachCall refuses wrong options", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`${BANK}
    const sweep = (options) => storm.eachCall((block) => block(() => send("SET c 1")), options);
    test("failed name", () => sweep({ fault: "all" }));
    test("failed string", () => sweep("all"));
    test("failed type", () => sweep({ faults: true }));
    test("failed fault", () => sweep({ faults: "outtage" }));`);
  await check(project);
  includes(project.text["failed name"], "only the option `faults`");
  includes(project.text["failed string"], "only the option `faults`");
  includes(project.text["failed type"], "must be a string");
  includes(project.text["failed fault"], "outtage");
});

test("eachCall fails if the program ignores its faults", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`${BANK}
    test("passed", () => check(() => send("SET c 1")));
    test("failed", () => storm.eachCall((block) => block(() => send("SET c 1")), { faults: "reset" }));`);
  project.env.REAL_STORMGLASS = project.env.STORMGLASS;
  project.env.STORMGLASS = join(import.meta.dirname, "../../tests/old-program");
  await check(project);
  includes(project.text.failed, "upgrade the program");
});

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
