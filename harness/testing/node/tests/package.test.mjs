import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { JEST, NODE, Project, bin } from "./project.mjs";

const BUILD = join(import.meta.dirname, "../../../../ci/packages/npm");

async function run(project, program, ...args) {
  const { stdout } = await promisify(execFile)(program, args, { cwd: project.path, env: project.env });
  return stdout.trim();
}

async function build(project, out) {
  // Compressing a debug build would take most of the time of these tests.
  project.write("program", `#!/bin/sh\n# ${out}\nexec '${process.env.STORMGLASS}' "$@"\n`);
  chmodSync(join(project.path, "program"), 0o755);
  mkdirSync(join(project.path, "licences"), { recursive: true });
  project.write("licences/third-party", out);
  const names = await run(project, BUILD, "program", "licences", out);
  return names.split("\n").map((name) => join(project.path, out, name));
}

test("the packages install offline, with the program, the library and the helpers", async (t) => {
  const project = new Project(t, JEST);
  delete project.env.STORMGLASS;
  const packages = await build(project, "first");
  const [library] = await build(project, "second");
  assert.ok(readFileSync(library).equals(readFileSync(packages[0])));

  await run(project, "npm", "install", "--offline", "--cache=empty", ...packages);
  assert.match(await run(project, "node_modules/.bin/stormglass", "--version"), /^stormglass \d/);
  // Yarn starts the launcher like this.
  assert.match(await run(project, "node", "node_modules/.bin/stormglass", "--version"), /^stormglass \d/);
  await assert.rejects(run(project, "node", "node_modules/.bin/stormglass", "--no-such-flag"), { code: 254 });
  project.write("helpers.mjs", 'import { Client } from "stormglass"; import { Io } from "stormglass/simulation";');
  await run(project, "node", "helpers.mjs");
  await run(project, "node", "-e", 'require("stormglass/node-test")');
  project.tests('const storm = useStormglass("redis"); test("ping", async () => equal(await ask(storm), "+PONG"));');
  await project.passes(1);

  rmSync(join(project.path, `node_modules/stormglass-linux-${process.arch}`), { recursive: true });
  await assert.rejects(run(project, "node_modules/.bin/stormglass"), /the program is missing; install/);
});

test("npm installs nothing from a registry that offers the names of the program", async (t) => {
  const project = new Project(t, NODE);
  const [library] = await build(project, "out");
  const [, version] = library.match(/stormglass-([^/]*)\.tgz$/);
  const requests = [];
  const registry = createServer((request, response) => {
    requests.push(request.url);
    const name = request.url.slice(1);
    const dist = { tarball: `http://${request.headers.host}/${name}.tgz` };
    response.end(JSON.stringify({ name, "dist-tags": { latest: version }, versions: { [version]: { name, version, dist } } }));
  });
  await once(registry.listen(0, "127.0.0.1"), "listening");
  t.after(() => registry.close());

  const flags = [`--registry=http://127.0.0.1:${registry.address().port}`, "--noproxy=127.0.0.1", "--no-audit"];
  await run(project, "npm", "install", "--cache=empty", ...flags, library);
  const installed = readdirSync(join(project.path, "node_modules")).filter((name) => !name.startsWith("."));
  assert.deepEqual(installed, ["stormglass"]);
  assert.deepEqual(requests.filter((path) => path.endsWith(".tgz")), []);
});

test("TypeScript finds the declarations from ESM and CommonJS", async (t) => {
  const project = new Project(t, NODE);
  const source = (runner) => `
    import { test } from "node:test";
    import { stormglass } from "stormglass/node-test";
    import { stormTest, useStormglass, type Storm } from "stormglass/${runner}";
    import { globalSetup, start } from "stormglass/setup";
    export default globalSetup({ db: "env:DATABASE_URL" }, { env: { DATABASE_URL: "{{ url }}" } }, async () => {});
    start(async () => ["127.0.0.1:1"]).then((storm) => storm.stop());
    const ofSuite: Storm = useStormglass();
    const shared: Storm = useStormglass("redis", { shared: true });
    test("own", async (t) => (await stormglass(t, "redis", { nodes: 3 })).recover());
    stormTest("redis").concurrent("fixture", async ({ storm }) => {
      const count: number = await storm.fault("pause", { when: "after:call" }, (fault) => fault.nodes.length);
      await storm.eachCall((block): boolean => block.succeeded, { faults: ["reset", "outage"] });
      // @ts-expect-error
      const url: string = storm.url();
    });`;
  project.write("a.mts", source("vitest"));
  project.write("b.cts", source("jest"));
  project.write(
    "c.mts",
    `import { Client, job } from "stormglass";
    import { serve, type Io, type Request } from "stormglass/simulation";
    class Own extends Client {
      async connect() { const port: number = await job(1, () => this.port); }
      isDefinite(error: Error) { return error.name === "Refused"; }
    }
    serve(class {
      constructor(private io: Io) {}
      request({ id }: Request) {
        // @ts-expect-error
        this.io.fail(id);
      }
    });`,
  );
  const flags = ["--noEmit", "--strict", "--skipLibCheck", "--target", "es2022", "--types", "node"];
  await run(project, bin("tsc"), ...flags, "--module", "node16", "a.mts", "b.cts", "c.mts");
  // This setting, which many projects with Jest have, ignores `exports`.
  await run(project, bin("tsc"), ...flags, "--module", "commonjs", "b.cts", "c.mts");
});
