// Books payouts from a queue in PostgreSQL. The program is both the producer and the worker.
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { Client, job, serve } from "./stormglass.mjs";

const { Pool } = load("pg");
const LANES = 6;
const LEASE = "4 seconds";
const PROVIDER_MS = 25;

const SCHEMA = `
  CREATE TABLE payouts (
    id bigint PRIMARY KEY, done boolean NOT NULL DEFAULT false,
    leased_until timestamptz NOT NULL DEFAULT '-infinity');
  CREATE INDEX ON payouts (id) WHERE NOT done;
  CREATE TABLE ledger (entry bigserial PRIMARY KEY, payout bigint NOT NULL)`;
const CLAIM = `
  UPDATE payouts SET leased_until = now() + $1::interval
  WHERE id = (SELECT id FROM payouts WHERE NOT done AND leased_until < now() ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
  RETURNING id`;
const FINISH = `
  WITH finished AS (UPDATE payouts SET done = true WHERE id = $1 RETURNING id)
  INSERT INTO ledger (payout) SELECT id FROM finished`;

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
      const [payout] = (await pool.query(CLAIM, [LEASE])).rows;
      if (!payout) {
        await sleep(250);
        continue;
      }
      await job(payout.id, async () => {
        // This stands for the request that looks up the amount.
        await sleep(PROVIDER_MS);
        await pool.query(FINISH, [payout.id]);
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
    await this.pool.query("INSERT INTO payouts (id) VALUES ($1) ON CONFLICT DO NOTHING", [id]);
  }

  pending() {
    return this.#ids("SELECT id FROM payouts WHERE NOT done");
  }

  effects() {
    return this.#ids("SELECT payout AS id FROM ledger");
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
