import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const { Worker } = load("bullmq");
const [host, port] = process.argv.slice(2);

/** @param {{data: {id: number}}} entry */
function work({ data }) {
  return job(data.id, () => console.log("working on", data.id));
}

const connection = { host, port: Number(port) };
const worker = new Worker("jobs", work, { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 100 });
worker.on("error", (/** @type {Error} */ error) => console.error(error.message));
