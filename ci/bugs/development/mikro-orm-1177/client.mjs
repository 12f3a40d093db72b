import { load } from "./packages.mjs";
import { Client, serve } from "./stormglass.mjs";

const { EntitySchema, MikroORM } = load("@mikro-orm/core");
const { PostgreSqlDriver } = load("@mikro-orm/postgresql");

const schema = new EntitySchema({
  name: "Element",
  properties: { id: { type: "number", primary: true }, value: { type: "number" } },
});

class Store extends Client {
  reconnects = true;

  async connect() {
    const database = { host: this.host, port: this.port, user: "postgres", dbName: "postgres" };
    this.orm = await MikroORM.init({ ...database, driver: PostgreSqlDriver, entities: [schema] });
    await this.orm.em.execute("create table if not exists element (id serial primary key, value integer)");
  }

  /** @param {number} value */
  async add(value) {
    const manager = this.orm.em.fork();
    const element = manager.create("Element", { value });
    await manager.begin();
    try {
      manager.persist(element);
      await manager.commit();
    } catch (error) {
      await manager.rollback();
      throw error;
    }
  }

  async readAll() {
    /** @type {{value: number}[]} */
    const rows = await this.orm.em.execute("select value from element");
    return rows.map(({ value }) => value);
  }
}

serve(Store);
