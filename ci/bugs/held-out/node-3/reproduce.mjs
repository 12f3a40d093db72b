// The connection breaks with an update in flight, so the watch must replace its consumer.
// The report restarts the server instead, which does not show the bug on NATS 2.9.

import { HOST, Program, conclude, directory, freePort, startClient, startWorker, until, within } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
const server = new Program(["/usr/sbin/nats-server", "--addr", HOST, "--port", port, "--jetstream", "--store_dir", directory]);
await until(() => server.hasPrinted("Server is ready"));
const relay = await startRelay(port);
const client = await startClient(port);
const worker = startWorker(relay.port);
await until(() => client.succeeds("submit", 1));
await until(() => worker.hasPrinted("working on 1"));

relay.intercept("answer", /waiting/, (link) => link.client.end());
await until(() => client.succeeds("submit", 2));
await until(() => relay.hasIntercepted());
await until(() => client.succeeds("submit", 3));
const hasWorked = await within(30, () => worker.hasPrinted("working on 2"));
conclude(!hasWorked);
