import assert from "node:assert/strict";
import { test } from "node:test";
import { NODE, RUNNERS, includes, onMac } from "./project.mjs";

const REASON = "Stormglass needs Linux, and this is darwin";

for (const runner of RUNNERS) {
  const own =
    runner === NODE
      ? 'test("own", async (t) => ask(await stormglass(t, "redis")));'
      : 'stormTest("redis")("own", ({ storm }) => ask(storm));';
  const blocks = `
    describe("a", () => { const storm = useStormglass("redis"); test("block", () => ask(storm)); });
    describe("b", () => { ${own} test("plain", () => {}); });`;

  test(`${runner.name}: a Mac runs neither fault tests nor their hooks`, async (t) => {
    const project = onMac(t, runner, undefined);
    project.tests(blocks);
    const shared = `
      const storm = useStormglass("redis", { shared: true });
      for (const hook of [beforeAll, afterEach, afterAll]) hook(() => ask(storm));
      test("shared", () => ask(storm));
      describe("c", () => { beforeAll(() => ask(storm)); test("nested", () => ask(storm)); });`;
    project.tests(shared, "shared");
    const skip = runner.name === "Jest" ? "pending" : "skipped";
    assert.deepEqual(await project.run(), { block: skip, own: skip, shared: skip, nested: skip, plain: "passed" });
    assert.equal(project.exitCode, 0);
    includes(project.output, REASON);
  });

  test(`${runner.name}: fault tests fail on a Mac in CI`, async (t) => {
    const project = onMac(t, runner, "true");
    project.tests(blocks);
    assert.deepEqual(await project.run(), { block: "failed", own: "failed", plain: "passed" });
    assert.equal(project.exitCode, 1);
    includes(project.text.own, REASON);
  });
}
