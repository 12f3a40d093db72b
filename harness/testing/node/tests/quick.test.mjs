import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { JEST, NODE, Project, RUNNERS, VITEST, includes } from "./project.mjs";

for (const runner of RUNNERS) {
  test(`${runner.name}: only a Redis without persistence fails, and the report has the name and line`, async (t) => {
    const project = new Project(t, runner);
    project.tests(`
      for (const appendfsync of ["always", "off"]) describe("persistence", () => {
        const storm = useStormglass("redis", { options: { appendfsync } });
        test("fsync " + appendfsync, async () => {
          await ask(storm, "SET cart tea");
          await storm.inject("kill");
          await storm.recover();
          assert.equal(await ask(storm, "EXISTS cart"), ":1");
        });
      });`);
    assert.deepEqual(await project.run(), { "fsync always": "passed", "fsync off": "failed" });
    assert.equal(project.exitCode, 1);
    assert.match(project.output, /Stormglass\s+healed faults: kill\n +report: /);
    const report = readFileSync(project.output.match(/report: (.*)/)[1], "utf8");
    const heading = report.match(/<h1.*?<\/h1>/s)?.[0] ?? "";
    includes(heading, "fsync off");
    includes(report, project.placeOf("EXISTS"));
  });
}

test("eachCall finds the loss that a retry hides from resets", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    const storm = useStormglass("redis", { shared: true, strict: true });
    const attempt = async (request) => /^(\\+OK|:\\d)$/.test(await ask(storm, request));
    const send = async (request) => (await attempt(request)) || (await attempt(request)) || Promise.reject(new Error("gave up"));
    const move = (first, second) => async (block) => {
      await send("FLUSHALL");
      await send("SET a 1");
      await block(() => send(first).then(() => send(second)));
      assert.notEqual(await ask(storm, block.succeeded ? "EXISTS b" : "EXISTS a b"), ":0");
    };
    const faults = ["all", "late=100ms"];
    test("bare", () => storm.eachCall(move("DEL a", "SET b 1")));
    test("resets", () => storm.eachCall(move("DEL a", "SET b 1"), { faults: "reset" }));
    test("full", () => storm.eachCall(move("DEL a", "SET b 1"), { faults }));
    test("correct", () => storm.eachCall(move("SET b 1", "DEL a"), { faults }));`);
  assert.deepEqual(await project.run(), { bare: "failed", resets: "passed", full: "failed", correct: "passed" });
  includes(project.text.bare, 'eachCall(body, { faults: "reset" })');
  includes(project.text.full, "the block ended with gave up");
});

for (const runner of [JEST, VITEST]) {
  test(`${runner.name}: all tests use the server that the global set-up has prepared`, async (t) => {
    const project = new Project(t, runner);
    project.globalSetup(`"redis", { env: { APP_URL: "{{ url }}" }, options: { appendfsync: "always" } },
      async () => (await import("./client.cjs")).app("INCR migrations")`);
    project.tests(`
      describe("faults", () => {
        const storm = useStormglass();
        test("kill", async () => { await storm.inject("kill"); equal(await app(), ""); });
      });
      test("plain", async () => equal(await app("INCR migrations"), ":2"));`);
    await project.passes(2);
  });
}
