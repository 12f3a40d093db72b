// A cache that fails at once while Redis is unreachable, and reconnects in the background.
import Redis from "ioredis";

const RECONNECT_MS = 50;

export async function connectCache(url) {
  // The bug: turning off retries to fail fast also turns off reconnecting.
  const retryStrategy = () => (process.env.BROKEN === "1" ? null : RECONNECT_MS);
  const redis = new Redis(url, { lazyConnect: true, enableOfflineQueue: false, maxRetriesPerRequest: 0, retryStrategy });
  // Each command reports its own error.
  redis.on("error", () => {});
  await redis.connect();
  return redis;
}
