// ioredis as a client of the `counter` workload. With the argument `no-resend`, the library does not send a command
// again if its connection broke before the answer.
const { createInterface } = require("node:readline");
const { Redis } = require("ioredis");

const options = process.argv[2] === "no-resend" ? { autoResendUnfulfilledCommands: false } : {};
/** @type {InstanceType<typeof Redis>} */
let redis;
let patienceMs = 30_000;

/** @type {Record<string, (value: any) => Promise<unknown>>} */
const operations = {
  async hello({ url, prefix, op_timeout_ms }) {
    patienceMs = op_timeout_ms * 1.1;
    redis = new Redis(url, { ...options, keyPrefix: prefix });
    redis.on("error", (error) => console.error(String(error)));
    return { reconnects: true };
  },
  increment: ([key, amount]) => redis.incrby(key, amount).then(() => [key, amount]),
  read: async ([key]) => [key, Number(await redis.get(key))],
};

// The program gives up only after the run's timeout, because an earlier answer would hide a call that never returns.
createInterface({ input: process.stdin }).on("line", async (line) => {
  const { id, f, value } = JSON.parse(line);
  let timer;
  const timeout = new Promise((_, reject) => (timer = setTimeout(reject, patienceMs, "timeout")));
  const answer = await Promise.race([operations[f](value), timeout]).then(
    (result) => ({ type: "ok", value: result }),
    (error) => ({ type: f === "read" ? "fail" : "info", error: String(error) }),
  );
  clearTimeout(timer);
  console.log(JSON.stringify({ id, ...answer }));
});
