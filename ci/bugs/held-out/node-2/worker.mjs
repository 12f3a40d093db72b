import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const { Connection } = load("rabbitmq-client");
const [host, port] = process.argv.slice(2);

/** @param {{body: {id: number}}} message */
function work({ body }) {
  return job(body.id, () => console.log("working on", body.id));
}

const rabbit = new Connection({ url: `amqp://guest:guest@${host}:${port}`, heartbeat: 5, retryHigh: 2000 });
rabbit.on("error", (/** @type {Error} */ error) => console.error(error.message));
const consumer = rabbit.createConsumer({ queue: "jobs", queueOptions: { durable: true }, qos: { prefetchCount: 2 } }, work);
consumer.on("error", (/** @type {Error} */ error) => console.error(error.message));
