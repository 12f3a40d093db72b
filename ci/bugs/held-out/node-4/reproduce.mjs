// An idle worker gets neither an answer nor a reset, as when the server's machine loses power and starts again.

import { conclude, freePort, startClient, startRedis, startWorker, until, within } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
await startRedis(port);
const relay = await startRelay(port);
const client = await startClient(port);
const worker = startWorker(relay.port);
await until(() => client.succeeds("submit", 1));
await until(() => worker.hasPrinted("working on 1"));

relay.intercept("request", /bzpopmin/, (link) => {
  // The new server would reset the connection as soon as the worker used it.
  link.client.once("data", () => link.client.resetAndDestroy());
});
await until(() => relay.hasIntercepted());
await until(() => client.succeeds("submit", 2));
const hasWorked = await within(30, () => worker.hasPrinted("working on 2"));
conclude(!hasWorked);
