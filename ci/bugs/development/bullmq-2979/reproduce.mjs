// The child process of a worker is killed inside its second job.

import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { conclude, freePort, startClient, startRedis, startWorker, until, within } from "./experiment.mjs";

const port = await freePort();
await startRedis(port);
const client = await startClient(port);
const worker = startWorker(port);
await until(() => client.succeeds("submit", 1));
await until(() => worker.hasPrinted("working on 1"));
await sleep(1000);

const children = execFileSync("pgrep", ["--parent", String(worker.process.pid)], { encoding: "utf8" });
const child = Number.parseInt(children);
// The pause keeps the job from ending before the kill.
process.kill(child, "SIGSTOP");
await until(() => client.succeeds("submit", 2));
await sleep(1000);
process.kill(child, "SIGKILL");
const hasWorked = await within(30, () => worker.hasPrinted("working on 2"));
conclude(!hasWorked);
