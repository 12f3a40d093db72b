// An API for orders. The argument `migrate` creates its tables.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const express = load("express");
const { Pool } = load("pg");
const { drizzle } = load("drizzle-orm/node-postgres");
const { bigint, pgTable, text } = load("drizzle-orm/pg-core");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */

const orders = pgTable("orders", { id: bigint("id", { mode: "number" }).primaryKey() });
const events = pgTable("events", { order: bigint("order_id", { mode: "number" }), name: text("name") });

const pool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 5,
  connectionTimeoutMillis: 3000,
  query_timeout: 3000,
});
/** @param {Error} error */
const logLoss = (error) => console.error(`lost a connection: ${error.message}`);
pool.on("error", logLoss);
pool.on("connect", (/** @type {any} */ client) => client.on("error", logLoss));
const db = drizzle(pool);

/** @type {Handler} */
const place = async (request, response) => {
  const { id } = request.body;
  await db.transaction(async (/** @type {any} */ tx) => {
    await tx.insert(orders).values({ id });
    await tx.insert(events).values({ order: id, name: "placed" });
  });
  response.status(201).json({ id });
};

/** @type {Handler} */
const list = async (_request, response) => {
  /** @type {{ id: number }[]} */
  const rows = await db.select().from(orders);
  response.json(rows.map((row) => row.id));
};

/** @type {(error: Error, request: any, response: any, next: (error: Error) => void) => void} */
const unavailable = (error, request, response, next) => {
  if (response.headersSent) return next(error);
  console.error(`${request.method} ${request.path} failed: ${error.message}`);
  response.status(503).json({ error: "unavailable" });
};

if (process.argv[2] === "migrate") {
  await pool.query("CREATE TABLE IF NOT EXISTS orders (id bigint PRIMARY KEY)");
  await pool.query("CREATE TABLE IF NOT EXISTS events (order_id bigint REFERENCES orders, name text)");
  await pool.end();
} else {
  express().use(express.json()).post("/orders", place).get("/orders", list).use(unavailable).listen(8000);
}
