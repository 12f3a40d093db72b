// An HTTP service whose health route depends on PostgreSQL.
const { once } = require("node:events");
const { createServer } = require("node:http");
const { Pool } = require("pg");

exports.startApp = async (connectionString) => {
  const pool = new Pool({ connectionString });
  // The pool drops an idle connection that breaks, and opens another one when it is needed.
  pool.on("error", () => {});
  const firstCheck = await pool.query("SELECT 1");
  // The bug: the route reports the check from the start.
  const check = process.env.BROKEN === "1" ? () => firstCheck : () => pool.query("SELECT 1");

  const server = createServer(async (_request, response) => {
    try {
      await check();
      response.end(JSON.stringify({ status: "ok" }));
    } catch {
      response.writeHead(503).end(JSON.stringify({ error: "unavailable" }));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    async close() {
      server.close();
      await pool.end();
    },
  };
};
