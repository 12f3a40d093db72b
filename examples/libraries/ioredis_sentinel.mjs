// ioredis as a client of the `set` workload, which finds the primary through the Sentinels.

import Redis from "ioredis";
import { Client, serve } from "./stormglass.mjs";

class Store extends Client {
  reconnects = true;
  redis = new Redis({
    name: this.greeting.sentinel.name,
    sentinels: this.greeting.sentinel.addresses.map(hostAndPort),
    keyPrefix: this.greeting.prefix,
    lazyConnect: true,
    // Versions before 4.27 ignore this option.
    failoverDetector: true,
  }).on("error", (error) => console.error(String(error)));

  connect() { return this.redis.connect(); }
  close() { this.redis.disconnect(); }

  /** @param {number} element */
  async add(element) { await this.redis.sadd("elements", element); }
  async readAll() { return (await this.redis.smembers("elements")).map(Number); }
}

/** @param {string} address */
function hostAndPort(address) {
  const { hostname, port } = new URL(`redis://${address}`);
  return { host: hostname, port: Number(port) };
}

serve(Store);
