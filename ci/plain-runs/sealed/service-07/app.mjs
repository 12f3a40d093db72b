// An API for feature flags. It creates its table at the first request.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const fastify = load("fastify");
const { Pool } = load("pg");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */

const pool = new Pool({ connectionString: process.env.DATABASE_URL, connectionTimeoutMillis: 5000 });
pool.on("error", (/** @type {Error} */ error) => console.error(`lost a connection: ${error.message}`));

/** @type {Promise<unknown> | undefined} */
let schema;

/**
 * @param {string} statement
 * @param {unknown[]} values
 */
async function query(statement, values) {
  schema ??= pool.query("CREATE TABLE IF NOT EXISTS flags (name text PRIMARY KEY, value bigint NOT NULL)");
  await schema;
  return (await pool.query(statement, values)).rows;
}

/** @type {Handler} */
const show = async (request, reply) => {
  const [row] = await query("SELECT value FROM flags WHERE name = $1", [request.params.name]);
  return row ? { value: Number(row.value) } : reply.code(404).send({ error: "not found" });
};

/** @type {Handler} */
const store = async (request) => {
  const values = [request.params.name, request.body.value];
  await query("INSERT INTO flags VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2", values);
  return {};
};

await fastify().get("/flags/:name", show).put("/flags/:name", store).listen({ host: "0.0.0.0", port: 8000 });
