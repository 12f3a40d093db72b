import { load } from "./packages.mjs";

const { Worker } = load("bullmq");
const [host, port] = process.argv.slice(2);

const processor = new URL("processor.mjs", import.meta.url);
const connection = { host, port: Number(port) };
const worker = new Worker("jobs", processor, { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 100 });
worker.on("error", (/** @type {Error} */ error) => console.error(error.message));
