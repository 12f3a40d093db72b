import { Client, serve } from "./stormglass.mjs";

class Shipping extends Client {
  /** @param {number} id */
  async submit(id) {
    await this.#ask("PUT", `/shipments/${id}`);
  }

  pending() {
    return this.#ask("GET", "/shipments");
  }

  effects() {
    return this.#ask("GET", "/labels");
  }

  /** @param {string} method @param {string} path */
  async #ask(method, path) {
    const signal = AbortSignal.timeout(Math.floor(this.greeting.op_timeout_ms * 0.8));
    const response = await fetch(`http://${this.address}${path}`, { method, signal });
    if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`);
    return response.json();
  }
}

serve(Shipping);
