import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./packages.mjs";
import { job } from "./stormglass.mjs";

const PgBoss = load("pg-boss");
const [host, port] = process.argv.slice(2);

/** @param {{data: {id: number}}} entry */
function work({ data }) {
  return job(data.id, () => console.log("working on", data.id));
}

/** Waits for the database, because no supervisor restarts this process. */
async function start() {
  for (let attempt = 0; attempt < 600; attempt++) {
    const boss = new PgBoss({ host, port: Number(port), user: "postgres", maintenanceIntervalSeconds: 2 });
    boss.on("error", (/** @type {Error} */ error) => console.error(error.message));
    try {
      return await boss.start();
    } catch (error) {
      console.error(String(error));
      await boss.stop({ graceful: false, destroy: true });
      await sleep(1000);
    }
  }
  throw new Error("the database is unavailable");
}

const boss = await start();
await boss.work("jobs", { teamSize: 20, teamConcurrency: 20, newJobCheckInterval: 200 }, work);
