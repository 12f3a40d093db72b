// However a runner ends during a fault, no process, listening port or mount is left.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { basename } from "node:path";
import { test } from "node:test";
import { Project, RUNNERS, includes, unlessGone, until } from "./project.mjs";

const LISTEN = "0A";
const proc = (path) => unlessGone(() => readFileSync(`/proc/${path}`, "utf8"), "");
const commandOf = (pid) => proc(`${pid}/cmdline`);

/** Servers need not inherit the marker. */
function withDescendants(pid) {
  const threads = unlessGone(() => readdirSync(`/proc/${pid}/task`), []);
  const children = threads.flatMap((thread) => proc(`${pid}/task/${thread}/children`).split(" "));
  return [pid, ...children.filter(Boolean).flatMap(withDescendants)];
}

/** The inode identifies a socket, whereas another run can reuse its port. */
function listeners() {
  const rows = proc("net/tcp").split("\n").map((line) => line.trim().split(/\s+/));
  const listening = rows.filter((row) => row[3] === LISTEN);
  return listening.map((row) => ({ port: parseInt(row[1].split(":")[1], 16), inode: row[9] }));
}

async function failsWithItsFault(project) {
  project.write("continue", "");
  assert.equal((await project.results()).ending, "failed");
  includes(project.output, "active faults: ");
}

const killRunner = (project) => process.kill(project.child.pid, "SIGKILL");
const ENDINGS = [
  { name: "failure", fault: "partition", end: failsWithItsFault },
  { name: "timeout", fault: "pause=10m", timeout: 3000, last: "", end: failsWithItsFault },
  { name: "Ctrl-C", fault: "pause", end: (project) => process.kill(-project.child.pid, "SIGINT") },
  { name: "SIGKILL of the runner", fault: "network:lag=1s", end: (project) => process.kill(-project.child.pid, "SIGKILL") },
  { name: "SIGKILL of a worker's parent", fault: "pause", workers: "processes", end: killRunner },
  { name: "SIGKILL of a runner with threads", fault: "partition", workers: "threads", end: killRunner },
];

for (const runner of RUNNERS) {
  for (const { name, fault, timeout = 600_000, last = "equal(1, 2);", workers, end } of ENDINGS) {
    if (workers && !runner[workers]) continue;
    test(`${runner.name}: ${name} during ${fault} leaves nothing`, async (t) => {
      const project = new Project(t, runner);
      project.tests(`
        const storm = useStormglass("redis", { faults: "disk:lose-unsynced" });
        timed("ending", ${timeout}, async () => {
          const { port } = await storm.endpoint();
          await storm.fault("${fault}", async () => {
            announce("active", { port, worker: process.pid });
            await awaitFile("continue");
            ${last}
          });
        });`);
      // Jest uses no workers for a single file.
      if (workers) project.tests('test("other", () => {});', "other");
      project.start(runner[workers]);

      const { port, worker } = await until(() => JSON.parse(project.read("active")));
      if (workers) assert.equal(worker === project.child.pid, workers === "threads");
      const { inode } = listeners().find((socket) => socket.port === port);
      // A runner's orphaned workers are not part of the deployment.
      const marked = () => project.processes().filter((pid) => !commandOf(pid).startsWith(process.execPath));
      const deployed = marked().flatMap(withDescendants);
      assert.ok(deployed.some((pid) => commandOf(pid).includes("redis-server")));

      await end(project);
      await until(() => {
        assert.deepEqual([...deployed, ...marked()].map(commandOf).filter(Boolean), []);
        assert.ok(!listeners().some((socket) => socket.inode === inode));
        assert.ok(!proc("self/mountinfo").includes(basename(project.path).replace(" ", "\\040")));
      });
    });
  }
}
