import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const { connect } = load("nats");
const [host, port] = process.argv.slice(2);

/** @param {Error} error */
function abortStart(error) {
  console.error(`cannot start: ${error.message}`);
  process.exit(1);
}

const connection = await connect({ servers: `${host}:${port}`, maxReconnectAttempts: -1, waitOnFirstConnect: true });
const bucket = await connection.jetstream().views.kv("jobs").catch(abortStart);
const updates = await bucket.watch().catch(abortStart);
for await (const { key, operation } of updates) {
  if (operation !== "PUT") continue;
  await job(key, () => console.log("working on", key));
  // A key that remains only repeats its job after the next start.
  await bucket.delete(key).catch((/** @type {Error} */ error) => console.error(error.message));
}
