// Stores the messages of a JetStream work queue in PostgreSQL. The program is both the producer and the consumer.
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { Client, job, serve } from "./stormglass.mjs";

const { AckPolicy, RetentionPolicy, connect, nanos } = load("nats");
const { Pool } = load("pg");

/** @param {string} servers */
function openNats(servers) {
  return connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 500, timeout: 3000 });
}

/** @param {string} address */
function openDatabase(address) {
  const connectionString = `postgres://postgres@${address}/postgres`;
  const pool = new Pool({ connectionString, max: 4, connectionTimeoutMillis: 5000, query_timeout: 5000 });
  return pool.on("error", (/** @type {Error} */ error) => console.warn("lost a connection:", error.message));
}

/** @param {any} nats @param {any} pool */
async function setUp(nats, pool) {
  await pool.query("CREATE TABLE inbox (id bigint PRIMARY KEY)");
  const manager = await nats.jetstreamManager();
  await manager.streams.add({ name: "CHAT", subjects: ["chat"], retention: RetentionPolicy.Workqueue });
  await manager.consumers.add("CHAT", {
    durable_name: "inbox",
    ack_policy: AckPolicy.Explicit,
    ack_wait: nanos(8000),
    max_deliver: 5,
  });
  await Promise.all([nats.close(), pool.end()]);
}

/** @param {any} pool @param {any} message */
async function store(pool, message) {
  const id = Number(message.string());
  try {
    await job(id, async (attempt) => {
      const { rowCount } = await pool.query("INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", [id]);
      if (rowCount === 0) attempt.skip();
    });
    message.ack();
  } catch (error) {
    console.warn(`cannot store message ${id}:`, String(error));
    message.nak();
  }
}

/** @param {any} nats @param {any} pool */
async function consume(nats, pool) {
  const consumer = await nats.jetstream().consumers.get("CHAT", "inbox");
  for (;;) {
    try {
      for await (const message of await consumer.fetch({ max_messages: 10, expires: 1000 })) await store(pool, message);
    } catch (error) {
      console.warn("cannot fetch:", String(error));
      await sleep(500);
    }
  }
}

class Producer extends Client {
  reconnects = true;

  async connect() {
    this.nats = await openNats(this.address);
    this.stream = this.nats.jetstream({ timeout: 1500 });
  }

  /** @param {number} id */
  async submit(id) {
    await this.stream.publish("chat", String(id), { msgID: String(id) });
  }
}

const [mode, broker, database] = process.argv.slice(2);
if (mode) await (mode === "setup" ? setUp : consume)(await openNats(broker), openDatabase(database));
else serve(Producer);
