// An API for the members of a mailing list. It never reconnects, because its supervisor starts a new process.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const fastify = load("fastify");
const { createClient } = load("redis");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */

/** @param {Error} error */
function exit(error) {
  console.error(`the connection to Redis is lost, so this process exits: ${error.message}`);
  process.exit(1);
}

const redis = createClient({ url: process.env.REDIS_URL, socket: { connectTimeout: 2000, reconnectStrategy: false } });
redis.on("error", exit);
await redis.connect().catch(exit);

// A partition closes no connection, so only a missing answer reveals it.
const watchdog = setTimeout(() => exit(new Error("PING timed out")), 4000);
setInterval(() => redis.ping().then(() => watchdog.refresh(), exit), 1000);

/** @type {Handler} */
const subscribe = async (request, reply) => {
  await redis.sAdd("members", String(request.body.id));
  return reply.code(201).send({});
};

/** @type {Handler} */
const list = async () => (await redis.sMembers("members")).map(Number);

await fastify().post("/members", subscribe).get("/members", list).listen({ host: "0.0.0.0", port: 8000 });
