import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { JEST, Project, RUNNERS, VITEST, includes } from "./project.mjs";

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
