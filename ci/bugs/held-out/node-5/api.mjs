import { createServer } from "node:http";
import { load } from "./packages.mjs";

const postgres = load("postgres");
const [database, host, port] = process.argv.slice(2);
const sql = postgres(`postgres://postgres@${database}/postgres`);

/** @param {import("node:http").IncomingMessage} request */
async function answer({ method, url = "/" }) {
  if (method === "POST") {
    const value = Number(url.slice(1));
    await sql`insert into elements values (${value})`;
    return value;
  }
  /** @type {{value: number}[]} */
  const rows = await sql`select value from elements`;
  return rows.map(({ value }) => value);
}

const server = createServer(async (request, response) => {
  try {
    const result = await answer(request);
    response.end(JSON.stringify(result));
  } catch (error) {
    response.statusCode = 500;
    response.end(String(error));
  }
});
server.listen(Number(port), host, () => console.log("listening"));
