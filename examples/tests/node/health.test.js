const { afterAll, beforeAll, expect, test } = require("@jest/globals");
const { useStormglass } = require("stormglass/jest");
const { startApp } = require("./app.js");

const storm = useStormglass("postgres", { shared: true });
let app;
beforeAll(async () => {
  app = await startApp(await storm.url());
});
afterAll(() => app.close());

test("health reports a stopped database", async () => {
  await storm.inject("kill");
  const reply = await fetch(`${app.url}/health`);
  expect(reply.status).toBe(503);
  expect(await reply.json()).toEqual({ error: "unavailable" });
});
