// Credits refunds from a queue in PostgreSQL. The program is both the producer and the worker.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { Client, job, serve } from "./stormglass.mjs";

const { Pool } = load("pg");
const LANES = 6;
const LEASE = "4 seconds";
const PROVIDER_MS = 25;

const SCHEMA = `
  CREATE TABLE refunds (
    id bigint PRIMARY KEY, done boolean NOT NULL DEFAULT false,
    token uuid, leased_until timestamptz NOT NULL DEFAULT '-infinity');
  CREATE INDEX ON refunds (id) WHERE NOT done;
  CREATE TABLE ledger (entry bigserial PRIMARY KEY, refund bigint NOT NULL)`;
const CLAIM = `
  UPDATE refunds SET token = $1, leased_until = now() + $2::interval
  WHERE id = (SELECT id FROM refunds WHERE NOT done AND leased_until < now() ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
  RETURNING id`;
const FINISH = `
  WITH finished AS (UPDATE refunds SET done = true WHERE id = $1 AND token = $2 AND NOT done RETURNING id)
  INSERT INTO ledger (refund) SELECT id FROM finished`;

/** @param {string} address @param {number} timeout @param {number} max */
function open(address, timeout, max) {
  const connectionString = `postgres://postgres@${address}/postgres`;
  const pool = new Pool({ connectionString, max, connectionTimeoutMillis: timeout, query_timeout: timeout });
  return pool.on("error", (/** @type {Error} */ error) => console.warn("lost a connection:", error.message));
}

/** @param {any} pool */
async function lane(pool) {
  for (;;) {
    try {
      const token = randomUUID();
      const [refund] = (await pool.query(CLAIM, [token, LEASE])).rows;
      if (!refund) {
        await sleep(250);
        continue;
      }
      await job(refund.id, async () => {
        // This stands for the request that looks up the amount.
        await sleep(PROVIDER_MS);
        const { rowCount } = await pool.query(FINISH, [refund.id, token]);
        if (rowCount === 0) throw new Error("another worker has the lease");
      });
    } catch (error) {
      console.warn("will try again:", String(error));
      await sleep(500);
    }
  }
}

class Producer extends Client {
  reconnects = true;
  pool = open(this.address, 1500, 1);

  /** @param {number} id */
  async submit(id) {
    await this.pool.query("INSERT INTO refunds (id) VALUES ($1) ON CONFLICT DO NOTHING", [id]);
  }

  pending() {
    return this.#ids("SELECT id FROM refunds WHERE NOT done");
  }

  effects() {
    return this.#ids("SELECT refund AS id FROM ledger");
  }

  /** @param {string} query */
  async #ids(query) {
    return (await this.pool.query(query)).rows.map((/** @type {{id: string}} */ row) => Number(row.id));
  }
}

const [mode, address] = process.argv.slice(2);
if (mode === "migrate") {
  const pool = open(address, 10000, 1);
  await pool.query(SCHEMA);
  await pool.end();
} else if (mode === "work") {
  const pool = open(address, 3000, LANES);
  await Promise.all(Array.from({ length: LANES }, () => lane(pool)));
} else {
  serve(Producer);
}
