// The connection closes, and the next one closes during its first commands.

import { conclude, freePort, startClient, startRedis, until, within } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
await startRedis(port);
const relay = await startRelay(port);
const client = await startClient(relay.port);
await until(() => client.succeeds("add", 1));

relay.intercept("request", /SETINFO/, (link) => link.client.end());
for (const link of relay.links) link.client.end();
await until(() => relay.hasIntercepted());
const hasRecovered = await within(15, () => client.succeeds("add", 2));
conclude(!hasRecovered);
