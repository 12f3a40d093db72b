import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { Queue } = load("bullmq");

class Producer extends Client {
  reconnects = true;

  connect() {
    this.queue = new Queue("jobs", { connection: { host: this.host, port: this.port } });
    this.queue.on("error", (/** @type {Error} */ error) => console.error(error.message));
    return this.queue.waitUntilReady();
  }

  /** @param {number} id */
  async submit(id) {
    await this.queue.add("work", { id }, { attempts: 100 });
  }

  async pending() {
    /** @type {{data: {id: number}}[]} */
    const entries = await this.queue.getJobs(["delayed", "waiting", "active"]);
    return entries.map(({ data }) => data.id);
  }
}

serve(Producer);
