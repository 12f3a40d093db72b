// Shopping carts in Redis, and the settings of that server.
import Redis from "ioredis";

// The bug: the server has the settings of a cache.
export const settings = { appendfsync: process.env.BROKEN === "1" ? "off" : "always" };

async function withRedis(url, action) {
  const redis = new Redis(url);
  try {
    return await action(redis);
  } finally {
    redis.disconnect();
  }
}

export const addToCart = (url, user, item) => withRedis(url, (redis) => redis.rpush(`cart:${user}`, item));
export const readCart = (url, user) => withRedis(url, (redis) => redis.lrange(`cart:${user}`, 0, -1));
