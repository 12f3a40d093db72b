import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { connect } = load("nats");

class Producer extends Client {
  reconnects = true;

  async connect() {
    this.connection = await connect({ servers: this.address, maxReconnectAttempts: -1 });
    this.bucket = await this.connection.jetstream().views.kv("jobs");
  }

  /** @param {number} id */
  async submit(id) {
    await this.bucket.put(String(id), "waiting");
  }
}

serve(Producer);
