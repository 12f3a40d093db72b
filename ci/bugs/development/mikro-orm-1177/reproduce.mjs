// The connection closes before a COMMIT reaches the server.

import { conclude, freePort, startClient, startPostgres, until } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
await startPostgres(port);
const relay = await startRelay(port);
const client = await startClient(relay.port);
await until(() => client.succeeds("add", 1));

relay.intercept("request", /COMMIT/, (link) => link.client.end());
const isAcknowledged = await client.succeeds("add", 2);
await until(() => relay.hasIntercepted());
await until(() => client.succeeds("read"));
const { value: elements } = await client.call("read");
conclude(isAcknowledged && !elements.includes(2));
