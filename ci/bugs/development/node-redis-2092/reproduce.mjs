// The connection closes before the last element of an answer.
// The linked fix is in 4.1.0, but the new parser of that release keeps a partial array too. Version 5 replaces it.

import { conclude, freePort, startClient, startRedis, until } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
await startRedis(port);
const relay = await startRelay(port);
const client = await startClient(relay.port);
await until(() => client.succeeds("add", 7));
await until(() => client.succeeds("add", 8));

relay.intercept("answer", /^\*2/, (link, bytes) => {
  const beginning = bytes.subarray(0, bytes.lastIndexOf("$"));
  link.client.end(beginning);
});
await client.call("read");
await until(() => relay.hasIntercepted());
const { value: elements } = await client.call("read");
conclude(String(elements) !== "7,8");
