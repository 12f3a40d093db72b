import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const { Queue, Worker } = load("node-resque");
const [host, port, node = "worker"] = process.argv.slice(2);
// The library expects names of the form HOST:NUMBER.
const name = `${node}:1`;
// A command that is sent again could take a second job, so the worker exits and recovers at its next start.
const connection = { host, port: Number(port), options: { retryStrategy: () => null } };

/** @param {Error} error */
function exit(error) {
  console.error(error.message);
  process.exit(1);
}

/** @param {number} id */
function perform(id) {
  return job(id, () => console.log("working on", id));
}

async function retryInterruptedJobs() {
  const queue = new Queue({ connection });
  queue.on("error", exit);
  await queue.connect();
  const workers = await queue.workers();
  if (name in workers) await queue.forceCleanWorker(name);
  for (const failure of await queue.failed(0, -1)) {
    await queue.enqueue("jobs", "work", failure.payload.args);
    await queue.removeFailed(failure);
  }
  await queue.end();
}

process.on("uncaughtException", exit);
await retryInterruptedJobs();
const worker = new Worker({ connection, name, queues: ["jobs"], timeout: 200 }, { work: { perform } });
worker.on("error", exit);
await worker.connect();
await worker.start();
