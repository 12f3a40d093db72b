// An election of etcd3 as a client of the `lock` workload: the leader holds the lock.
// The optional argument is the TTL in seconds.
const { once } = require("node:events");
const { createInterface } = require("node:readline");
const { Etcd3 } = require("etcd3");

const ttl = Number(process.argv[2] ?? 2);
const print = (/** @type {object} */ line) => console.log(JSON.stringify(line));
/** @type {import("etcd3").Election} */
let election;
/** @type {import("etcd3").Campaign | undefined} */
let campaign;

/** @type {Record<string, (value: any) => Promise<void>>} */
const operations = {
  async hello({ url, prefix }) {
    election = new Etcd3({ hosts: url }).election(`${prefix}leader`, ttl);
    // The library connects at its first request, which would delay the first campaign.
    await election.leader();
  },
  // The grant has no `lease_ms`, because the library renews the lease and reports its loss.
  async acquire() {
    const mine = (campaign = election.campaign(String(process.pid)));
    // A campaign that has resigned can still report an error.
    mine.on("error", () => mine === campaign && print({ event: "lost" }));
    await once(mine, "elected");
  },
  async release() {
    const mine = campaign;
    campaign = undefined;
    await mine?.resign();
  },
};

createInterface({ input: process.stdin }).on("line", async (line) => {
  const { id, f, value } = JSON.parse(line);
  try {
    await operations[f](value);
    print({ id, type: "ok" });
  } catch (error) {
    print({ id, type: f === "hello" ? "fail" : "info", error: String(error) });
  }
});
