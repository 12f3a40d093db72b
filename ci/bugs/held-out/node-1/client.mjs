import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const PgBoss = load("pg-boss");

class Producer extends Client {
  reconnects = true;

  async connect() {
    this.boss = new PgBoss({ host: this.host, port: this.port, user: "postgres", noSupervisor: true, noScheduling: true });
    this.boss.on("error", (/** @type {Error} */ error) => console.error(error.message));
    await this.boss.start();
  }

  close() {
    return this.boss.stop({ destroy: true });
  }

  /** @param {number} id */
  async submit(id) {
    await this.boss.send("jobs", { id }, { retryLimit: 100, expireInSeconds: 5 });
  }
}

serve(Producer);
