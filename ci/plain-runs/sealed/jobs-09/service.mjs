// Accepts shipments over HTTP, and lets BullMQ workers store one label for each in PostgreSQL.
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const { Queue, Worker } = load("bullmq");
const { Pool } = load("pg");
const CARRIER_MS = 100;
const PRACTICALLY_UNLIMITED = 1_000_000;

const [mode, database, url] = process.argv.slice(2);
const connection = { url, retryStrategy: () => 500 };
const connectionString = `postgres://postgres@${database}/postgres`;
const pool = new Pool({ connectionString, max: 5, connectionTimeoutMillis: 3000, query_timeout: 3000 }).on("error", warn);

/** @param {Error} error */
function warn(error) {
  console.warn("will try again:", error.message);
}

/** @param {(request: any) => Promise<unknown>} answer */
function route(answer) {
  return (/** @type {any} */ request, /** @type {any} */ response) =>
    answer(request).then(
      (body) => response.json(body),
      (error) => response.status(503).json(String(error)),
    );
}

function serveApi() {
  const defaultJobOptions = { attempts: PRACTICALLY_UNLIMITED, backoff: { type: "fixed", delay: 2000 }, removeOnComplete: true };
  const queue = new Queue("labels", { connection, defaultJobOptions }).on("error", warn);
  /** @param {{params: {id: string}}} request */
  const accept = async ({ params }) => (await queue.add("label", Number(params.id), { jobId: `shipment-${params.id}` })).id;
  const pending = async () =>
    (await queue.getJobs(["delayed", "waiting", "active"])).filter(Boolean).map((/** @type {{data: number}} */ it) => it.data);
  const labels = async () =>
    (await pool.query("SELECT shipment FROM labels")).rows.map((/** @type {{shipment: string}} */ row) => Number(row.shipment));
  load("express")()
    .put("/shipments/:id", route(accept))
    .get("/shipments", route(pending))
    .get("/labels", route(labels))
    .listen(8000);
}

/** @param {{data: number}} shipment */
function label({ data }) {
  return job(data, async (attempt) => {
    // This stands for the request that looks up the carrier's rate.
    await sleep(CARRIER_MS);
    const { rowCount } = await pool.query("INSERT INTO labels VALUES ($1) ON CONFLICT DO NOTHING", [data]);
    if (rowCount === 0) attempt.skip();
  });
}

if (mode === "migrate") {
  await pool.query("CREATE TABLE labels (shipment bigint PRIMARY KEY)");
  await pool.end();
} else if (mode === "api") {
  serveApi();
} else {
  const options = { connection, concurrency: 30, lockDuration: 10000, stalledInterval: 5000, maxStalledCount: PRACTICALLY_UNLIMITED };
  new Worker("labels", label, options).on("error", warn);
}
