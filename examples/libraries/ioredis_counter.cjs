// ioredis as a client of the `counter` workload. With the argument `no-resend`, the library does not send a command
// again if its connection broke before the answer.
const { createInterface } = require("node:readline");
const { Redis } = require("ioredis");

const options = process.argv[2] === "no-resend" ? { autoResendUnfulfilledCommands: false } : {};
/** @type {InstanceType<typeof Redis>} */
let redis;

/** @type {Record<string, (value: any) => Promise<unknown>>} */
const operations = {
  async hello({ url, prefix }) {
    redis = new Redis(url, { ...options, keyPrefix: prefix });
    redis.on("error", (error) => console.error(String(error)));
    return { reconnects: true };
  },
  increment: ([key, amount]) => redis.incrby(key, amount).then(() => [key, amount]),
  read: async ([key]) => [key, Number(await redis.get(key))],
};

// The program has no timeout of its own, which would hide a call that never returns.
createInterface({ input: process.stdin }).on("line", async (line) => {
  const { id, f, value } = JSON.parse(line);
  const answer = await operations[f](value).then(
    (result) => ({ type: "ok", value: result }),
    (error) => ({ type: f === "read" ? "fail" : "info", error: String(error) }),
  );
  console.log(JSON.stringify({ id, ...answer }));
});
