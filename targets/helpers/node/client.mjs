// Translates Stormglass's operations into the store's requests.
// If an answer breaks a rule of your own, import `violation` and call `violation("why")`.

import { once } from "node:events";
import { createConnection } from "node:net";
import { Client, noEffect, serve } from "./stormglass.mjs";

class Store extends Client {
  // A run keeps this object after errors. Say false unless your driver reconnects.
  reconnects = true;
  /** @type {{socket: import("node:net").Socket, chunks: AsyncIterator<string>}[]} */
  idle = [];

  async connect() { this.idle.push(await this.#dial()); }
  close() { for (const { socket } of this.idle) socket.destroy(); }

  async #dial() {
    const socket = createConnection(this.port, this.host).setEncoding("utf8");
    socket.on("error", () => {}); // #ask reports the errors.
    socket.setTimeout(this.timeout, () => socket.destroy(new Error("timed out")));
    await noEffect(() => once(socket, "connect"));
    return { socket, chunks: socket[Symbol.asyncIterator]() };
  }

  /**
   * Stands in for a driver with a pool, which reuses a connection only after a complete reply.
   * @param {unknown[]} words
   */
  async #ask(...words) {
    const { socket, chunks } = this.idle.pop() ?? (await this.#dial());
    socket.setTimeout(this.timeout).write(`${words.join(" ")}\n`);
    let reply = "";
    while (!reply.endsWith("\n")) {
      const { done, value } = await chunks.next();
      if (done || (reply += value) === "ERROR\n") throw new Error(`unexpected reply "${reply}"`);
    }
    this.idle.push({ socket: socket.setTimeout(0), chunks });
    return reply.trim();
  }

  /** @param {string} key */
  async read(key) { return JSON.parse((await this.#ask("GET", key)) || "null"); }
  /** @param {string} key @param {number} value */
  async write(key, value) { await this.#ask("SET", key, value); }
  /** @param {string} key @param {number} from @param {number} to */
  async cas(key, from, to) { return (await this.#ask("CAS", key, from, to)) === "OK"; }
  /** @param {number} element */
  async add(element) { await this.#ask("ADD", element); }
  async readAll() { return (await this.#ask("ALL")).split(" ").filter(Boolean).map(Number); }
}

serve(Store);
