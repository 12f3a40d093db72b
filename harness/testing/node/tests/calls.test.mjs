// These calls are the same in all runners, so the fastest one tests them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { NODE, Project, includes } from "./project.mjs";

test("calls answer, and bad input is refused with its reason", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    let storm;
    test("calls", async (t) => {
      storm = await stormglass(t, "redis", { strict: false });
      const [address, url, endpoint] = await Promise.all([storm.address(), storm.url(), storm.endpoint("n1")]);
      equal([address, url], ["127.0.0.1:" + endpoint.port, endpoint.url]);
      const pause = await storm.inject("pause");
      equal(pause.nodes, storm.nodes);
      assert.ok(pause.evidence);
      await pause.heal();
      await pause.heal();
      equal(await storm.fault("network:reset", { when: "after:call" }, () => ask(storm, "INCR n")), "");
      equal(await ask(storm, "INCR n"), ":2");
      await assert.rejects(storm.fault("pause"), /needs a function/);
      await assert.rejects(storm.inject("pause", "after:call"), /only the option/);
      for (const absent of [false, null, 0, ""]) {
        await assert.rejects(storm.eventually(() => absent, { timeout: 50 }), /did not hold/);
      }
      await storm.eventually(() => equal(1, 1));
      await assert.rejects(storm.verdict(), /without a workload/);
    });
    test("ended", () => assert.rejects(storm.inject("kill"), /the test has ended/));
    test("starts", async (t) => {
      await assert.rejects(stormglass("redis"), /context of a test/);
      await assert.rejects(stormglass(t, "redis", { node: 3 }), /unknown option/);
      await assert.rejects(stormglass(t, "redis", { nodes: "3" }), /must be an integer/);
      await assert.rejects(stormglass(t, "missing.toml"), /cannot find/);
      await assert.rejects(stormglass(t, "rediss"), /rediss/);
      await assert.rejects(stormglass(t, "redis", { args: ["--nonsense"] }), /exit code.*--nonsense/s);
      process.env.STORMGLASS = "./missing";
      await assert.rejects(stormglass(t, "redis"), /cannot start.*set STORMGLASS/);
    });`);
  await project.passes(3);
});

test("a violation fails the test, unless the test has asked for the verdict", async (t) => {
  const project = new Project(t, NODE);
  project.tests(String.raw`
    const storm = useStormglass("redis", { workload: "set" });
    const awaitWrites = () => storm.eventually(async () => {
      const [, key] = (await ask(storm, "RANDOMKEY")).split("\r\n");
      return Number((await ask(storm, "SCARD " + key)).slice(1)) > 60;
    });
    const loseWrites = () => awaitWrites().then(() => ask(storm, "FLUSHALL"));
    test("valid", async () => {
      await awaitWrites();
      equal((await storm.verdict()).valid, true);
    });
    test("lost", loseWrites);
    test("expected", async () => {
      await loseWrites();
      equal((await storm.verdict()).verdict, "invalid");
    });`);
  assert.deepEqual(await project.run(), { valid: "passed", lost: "failed", expected: "passed" });
  includes(project.text.lost, "missing from the final read");
});
