// Servers that Stormglass has not started.
import { test } from "node:test";
import { NODE, Project } from "./project.mjs";

test("running servers are a string, a URL, an array, an object or a function", async (t) => {
  const project = new Project(t, NODE);
  project.tests(`
    import { once } from "node:events";
    import { createServer } from "node:net";
    import { start } from "stormglass/setup";
    const stub = createServer((socket) => socket.on("error", () => {}).on("data", () => socket.write("+PONG\\r\\n")));
    await once(stub.listen(0, "127.0.0.1").unref(), "listening");
    const url = process.env.STUB = "redis://127.0.0.1:" + stub.address().port + "/3";
    [url, new URL(url), ["env:STUB"], async () => ({ db: url })].forEach((target, n) => test("form " + n, async (t) => {
      const storm = await stormglass(t, target);
      equal(await storm.url(), "redis://" + await storm.address() + "/3");
      await storm.fault("network:reset", { when: "after:call" }, async () => equal(await ask(storm), ""));
      equal(await ask(storm), "+PONG");
    }));
    test("an overwritten variable still names the real server", async (t) => {
      const first = await start("env:STUB", { env: { STUB: "{{ url }}" } });
      const second = await stormglass(t, "env:STUB");
      await first.stop();
      equal(await ask(second), "+PONG");
    });
    test("a built-in server beside a running one", async (t) => {
      const storm = await stormglass(t, { db: "redis", stub: url });
      equal(await storm.url("stub"), "redis://" + await storm.address("stub") + "/3");
      assert.notEqual(await storm.address("db"), await storm.address("stub"));
    });
    test("refused", async () => {
      await assert.rejects(start([]), /has no servers/);
      await assert.rejects(start({ db: undefined }), /the server .db. must be a string/);
    });`);
  await project.passes(7);
});
