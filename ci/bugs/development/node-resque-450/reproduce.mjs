// The worker is killed while Redis sends it a job.

import { conclude, freePort, startClient, startRedis, startWorker, until, within } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
await startRedis(port);
const relay = await startRelay(port);
const client = await startClient(port);
const worker = startWorker(relay.port);
await until(() => client.succeeds("submit", 1));
await until(() => worker.hasPrinted("working on 1"));

relay.intercept("answer", /"args":\[2\]/, () => worker.signal("SIGKILL"));
await until(() => client.succeeds("submit", 2));
await until(() => !worker.isRunning);
const successor = startWorker(port);
await until(() => client.succeeds("submit", 3));
await until(() => successor.hasPrinted("working on 3"));
const hasWorked = await within(5, () => successor.hasPrinted("working on 2"));
conclude(!hasWorked);
