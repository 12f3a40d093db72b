import assert from "node:assert/strict";
import { test } from "node:test";
import { stormglass } from "stormglass/node-test";
import { addToCart, readCart, settings } from "./carts.mjs";

test("a cart outlives a restart", async (t) => {
  const storm = await stormglass(t, "redis", { options: settings });
  await addToCart(await storm.url(), "ada", "tea");
  await storm.inject("terminate");
  await storm.recover();
  assert.deepEqual(await readCart(await storm.url(), "ada"), ["tea"]);
});
