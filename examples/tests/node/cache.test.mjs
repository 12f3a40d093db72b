import { stormTest } from "stormglass/vitest";
import { connectCache } from "./cache.mjs";

const test = stormTest("redis");

test("the cache fails fast, then reconnects", async ({ storm, expect, onTestFinished }) => {
  const cache = await connectCache(await storm.url());
  onTestFinished(() => cache.disconnect());
  await cache.set("price", "3");
  await storm.fault("network:reset=100%", () => expect(cache.get("price")).rejects.toThrow());
  await expect.poll(() => cache.get("price"), { timeout: 4000 }).toBe("3");
});
