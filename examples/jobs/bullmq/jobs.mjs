import { Queue, Worker } from "bullmq";
import { Client, job, serve } from "./stormglass.mjs";

class Producer extends Client {
  reconnects = true;
  queue = new Queue("jobs", { connection: { url: this.greeting.url } });

  /** @param {number} id */
  submit(id) {
    return this.queue.add("work", id);
  }

  async pending() {
    return (await this.queue.getJobs(["waiting", "active"])).map(({ data }) => data);
  }
}

if (process.env.WORKER_OPTIONS) {
  const options = JSON.parse(process.env.WORKER_OPTIONS);
  new Worker("jobs", ({ data }) => job(data, () => console.log("working on", data)), options);
} else {
  serve(Producer);
}
