// PostgreSQL is down when the worker has run for one minute.

import { conclude, freePort, startClient, startPostgres, startWorker, until, within } from "./experiment.mjs";

const port = await freePort();
const server = await startPostgres(port);
const client = await startClient(port);
const worker = startWorker(port);
await until(() => client.succeeds("submit", 1));
await until(() => worker.hasPrinted("working on 1"));

await server.stop("SIGINT");
const hasCrashed = await within(70, () => !worker.isRunning);
conclude(hasCrashed);
