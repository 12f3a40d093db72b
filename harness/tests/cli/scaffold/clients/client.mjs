// The client of helpers.rs. A key, or the option `mode` in `connect`, selects how a method ends.

import assert from "node:assert";
import { runInNewContext } from "node:vm";
import { Client, Fail, noEffect, serve, violation } from "./stormglass.mjs";

let open;
let writes = 0;
const RULE = `the rule\n    at quoted (node:x:1:1)\n\ud800${"x".repeat(1_000_000)}`;
const gate = new Promise((resolve) => (open = resolve));

async function act(how) {
  console.log("noise");
  if (how === "refused" || how === "definite") throw new Error(how);
  if (how === "rejected") throw new Fail(how);
  if (how === "early") await noEffect(() => act("refused"));
  if (how === "early-bug") await noEffect(() => act("bug"));
  if (how === "bug") how.missing();
  if (how === "library") throw new TypeError("fetch failed", { cause: how });
  if (how === "hang") await gate;
  if (how === "violation") violation(RULE);
  if (how === "assertion") assert.ok(!how, RULE);
  if (how === "early-assertion") await noEffect(() => act("assertion"));
  if (how === "library-assertion") runInNewContext("assert.ok(false)", { assert }, "node_modules/driver.js");
  if (how === "late-assertion") await gate.then(() => act("assertion"));
  if (how === "background-assertion") await new Promise(() => setImmediate(() => assert.ok(!how, RULE)));
}

serve(class extends Client {
  reconnects = JSON.parse(process.env.RECONNECTS ?? "null");
  calls = 0;
  connect() { return act(this.options.mode); }
  close() { return act(this.options.closing); }
  isDefinite(error) { return error.message === "definite"; }
  async read(key) { await act(key); return { k: 7n, bytes: Buffer.from("7"), absent: null, nan: NaN }[key]; }
  write(key) { writes++; return act(key); }
  async cas(key, from, to) { await act(key); return key === "silent" ? undefined : from < to; }
  readAll() { return new Set(); }
  async txn(steps) { await act(steps[0][1]); return steps.map(([f, key, value]) => [f, key, value ?? 7]); }
  acquire() { return { lease_ms: 5 }; }
  balances(accounts) { return new Map(accounts.map((account) => [account, 1])); }
  async poll(key, offset) { await act(key); return [[offset, 1]]; }
  echoAll(...items) { return items; }
  async effects() { await act(this.options.listing); return [3, 3]; }
  age() { return ++this.calls; }
  unblock() { open(); return writes; }
});
