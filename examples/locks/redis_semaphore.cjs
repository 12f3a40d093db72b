// redis-semaphore as a client of the `lock` workload. The optional argument is the TTL in seconds.
const { createInterface } = require("node:readline");
const { Redis } = require("ioredis");
const { Mutex, Semaphore } = require("redis-semaphore");

const lockTimeout = 1000 * Number(process.argv[2] ?? 1);
// The lease is shorter than the TTL to allow for clock drift. The acquire does not wait.
const GRANT = { type: "ok", value: { lease_ms: 0.9 * lockTimeout, waited_ms: 0 } };
const print = (/** @type {object} */ line) => console.log(JSON.stringify(line));
const options = { lockTimeout, acquireAttemptsLimit: 1, retryInterval: 0, onLockLost: () => print({ event: "lost" }) };
/** @type {InstanceType<typeof Mutex>} */
let lock;

/** @type {Record<string, (value: any) => Promise<object>>} */
const operations = {
  async hello({ url, sentinel, prefix, workload_options: { permits } }) {
    const sentinels = sentinel?.addresses.map((/** @type {string} */ at) => new URL(`redis://${at}`))
      .map((/** @type {URL} */ at) => ({ host: at.hostname, port: Number(at.port) }));
    const redis = new Redis(url, { sentinels, name: sentinel?.name, sentinelPassword: sentinel?.password });
    const key = `${prefix}lock`;
    lock = permits ? new Semaphore(redis, key, Number(permits), options) : new Mutex(redis, key, options);
    return { type: "ok", value: { keys: [`mutex:${key}`, `semaphore:${key}`] } };
  },
  acquire: async () => ((await lock.tryAcquire()) ? GRANT : { type: "fail", error: "held" }),
  // The library has no public method for the renewal that its timer performs.
  renew: async () => ((await lock["_refresh"]()) ? GRANT : { type: "fail", error: "the lock was lost" }),
  release: () => lock.release().then(() => ({ type: "ok" })),
};

createInterface({ input: process.stdin }).on("line", async (line) => {
  const { id, f, value } = JSON.parse(line);
  print({ id, ...(await operations[f](value).catch((error) => ({ type: "info", error: String(error) }))) });
});
