// An API for wallets. The argument `migrate` creates its table.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const express = load("express");
const { Pool } = load("pg");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */
/** @typedef {{ name: string, balance: number }} Wallet */

const pool = new Pool({
  connectionString: process.env.DATABASE_URL,
  max: 4,
  connectionTimeoutMillis: 2000,
  query_timeout: 3000,
  statement_timeout: 2500,
  // The locks of a paused or unreachable server must not block the other one.
  idle_in_transaction_session_timeout: 2000,
});
/** @param {Error} error */
const logLoss = (error) => console.error(`lost a connection: ${error.message}`);
pool.on("error", logLoss);
pool.on("connect", (/** @type {any} */ client) => client.on("error", logLoss));

/** @param {(client: any) => Promise<boolean>} work */
async function transaction(work) {
  const client = await pool.connect();
  let isBroken = true;
  try {
    await client.query("BEGIN");
    const result = await work(client);
    await client.query("COMMIT");
    isBroken = false;
    return result;
  } finally {
    // After an error the state of the connection is unknown. Closing it ends the transaction.
    client.release(isBroken);
  }
}

/** @type {Handler} */
const open = async (request, response) => {
  const columns = [Object.keys(request.body), Object.values(request.body)];
  await pool.query("INSERT INTO wallets SELECT * FROM unnest($1::text[], $2::int[]) ON CONFLICT DO NOTHING", columns);
  response.status(201).json({});
};

/** @type {Handler} */
const list = async (_request, response) => {
  /** @type {{ rows: Wallet[] }} */
  const { rows } = await pool.query("SELECT * FROM wallets");
  response.json(Object.fromEntries(rows.map((row) => [row.name, row.balance])));
};

/** @type {Handler} */
const transfer = async (request, response) => {
  const { source, target, amount } = request.body;
  const isDone = await transaction(async (client) => {
    /** @type {{ rows: Wallet[] }} */
    const { rows } = await client.query("SELECT * FROM wallets WHERE name IN ($1, $2) ORDER BY name FOR UPDATE", [source, target]);
    if (rows.length < 2 || rows.some((row) => row.name === source && row.balance < amount)) return false;
    await client.query("UPDATE wallets SET balance = balance - $2 WHERE name = $1", [source, amount]);
    await client.query("UPDATE wallets SET balance = balance + $2 WHERE name = $1", [target, amount]);
    return true;
  });
  response.status(isDone ? 201 : 409).json(isDone ? {} : { error: "insufficient funds" });
};

/** @type {(error: Error, request: any, response: any, next: (error: Error) => void) => void} */
const unavailable = (error, request, response, next) => {
  if (response.headersSent) return next(error);
  console.error(`${request.method} ${request.path} failed: ${error.message}`);
  response.status(503).json({ error: "unavailable" });
};

if (process.argv[2] === "migrate") {
  await pool.query("CREATE TABLE IF NOT EXISTS wallets (name text PRIMARY KEY, balance int NOT NULL)");
  await pool.end();
} else {
  const app = express().use(express.json());
  app.post("/wallets", open).get("/wallets", list).post("/transfers", transfer).use(unavailable).listen(8000);
}
