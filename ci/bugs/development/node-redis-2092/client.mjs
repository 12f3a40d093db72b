import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { createClient } = load("redis");

class Store extends Client {
  reconnects = true;

  async connect() {
    this.redis = createClient({ url: `redis://${this.address}` });
    this.redis.on("error", (/** @type {Error} */ error) => console.error(error.message));
    await this.redis.connect();
  }

  close() {
    return this.redis.disconnect();
  }

  /** @param {number} element */
  async add(element) {
    await this.redis.sAdd("elements", String(element));
  }

  async readAll() {
    const elements = await this.redis.sMembers("elements");
    return elements.map(Number);
  }
}

serve(Store);
