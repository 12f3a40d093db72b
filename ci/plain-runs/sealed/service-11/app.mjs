// An API that keeps the totals of shopping carts in Redis.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const express = load("express");
const { createClient } = load("redis");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */

/** @param {number} retries */
function reconnectStrategy(retries) {
  return retries > 20 ? new Error("too many attempts to reconnect") : Math.min(retries * 50, 500);
}

const redis = createClient({ url: process.env.REDIS_URL, disableOfflineQueue: true, socket: { reconnectStrategy } });
redis.on("error", (/** @type {Error} */ error) => console.error(`Redis is unavailable: ${error.message}`));
await redis.connect();

/** @type {Handler} */
const show = async (request, response) => {
  const value = await redis.get(`cart:${request.params.id}`);
  if (value === null) response.status(404).json({ error: "not found" });
  else response.json({ value: Number(value) });
};

/** @type {Handler} */
const store = async (request, response) => {
  await redis.set(`cart:${request.params.id}`, String(request.body.value));
  response.json({});
};

/** @type {(error: Error, request: any, response: any, next: (error: Error) => void) => void} */
const unavailable = (error, request, response, next) => {
  if (response.headersSent) return next(error);
  console.error(`${request.method} ${request.path} failed: ${error.message}`);
  response.status(503).json({ error: "unavailable" });
};

express().use(express.json()).get("/carts/:id", show).put("/carts/:id", store).use(unavailable).listen(8000);
