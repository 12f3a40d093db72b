import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { Connection } = load("rabbitmq-client");

class Producer extends Client {
  reconnects = true;

  connect() {
    this.rabbit = new Connection({ url: `amqp://guest:guest@${this.address}`, heartbeat: 5, retryHigh: 2000 });
    this.rabbit.on("error", (/** @type {Error} */ error) => console.error(error.message));
    this.publisher = this.rabbit.createPublisher({ confirm: true });
  }

  /** @param {number} id */
  async submit(id) {
    await this.rabbit.queueDeclare({ queue: "jobs", durable: true });
    await this.publisher.send({ routingKey: "jobs", durable: true }, { id });
  }
}

serve(Producer);
