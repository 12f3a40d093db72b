import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { Queue } = load("node-resque");

class Producer extends Client {
  reconnects = true;

  async connect() {
    this.queue = new Queue({ connection: { host: this.host, port: this.port } });
    this.queue.on("error", (/** @type {Error} */ error) => console.error(error.message));
    await this.queue.connect();
  }

  close() {
    return this.queue.end();
  }

  /** @param {number} id */
  async submit(id) {
    await this.queue.enqueue("jobs", "work", [id]);
  }

  async pending() {
    /** @type {{args: number[]}[]} */
    const entries = await this.queue.queued("jobs", 0, -1);
    return entries.map(({ args }) => args[0]);
  }
}

serve(Producer);
