// Exports reports with BullMQ. The program is both the producer and the worker.
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { Client, job, serve } from "./stormglass.mjs";

const { Queue, Worker } = load("bullmq");
const RENDER_MS = 1500;
const defaultJobOptions = { attempts: 10, backoff: { type: "fixed", delay: 1000 }, removeOnComplete: true };

/** @param {Error} error */
function warn(error) {
  console.warn("cannot use Redis:", error.message);
}

/** @param {{data: number}} report */
function render({ data }) {
  // This stands for the request to the service that renders the report.
  return job(data, () => sleep(RENDER_MS));
}

class Producer extends Client {
  reconnects = true;
  queue = new Queue("exports", { connection: { url: this.greeting.url }, defaultJobOptions }).on("error", warn);

  /** @param {number} id */
  async submit(id) {
    await this.queue.add("export", id, { jobId: `report-${id}` });
  }

  async pending() {
    const jobs = await this.queue.getJobs(["delayed", "waiting", "active"]);
    return jobs.filter(Boolean).map((/** @type {{data: number}} */ { data }) => data);
  }
}

const [url] = process.argv.slice(2);
if (url) {
  const options = { connection: { url }, concurrency: 200, lockDuration: 3000, stalledInterval: 1000 };
  new Worker("exports", render, options).on("error", warn);
} else {
  serve(Producer);
}
