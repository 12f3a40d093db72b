// The service gets its first request before PostgreSQL has started.

import { execFileSync } from "node:child_process";
import { HOST, Program, conclude, freePort, startPostgres, until, within } from "./experiment.mjs";

const databasePort = await freePort();
const port = await freePort();
const database = `${HOST}:${databasePort}`;
const api = new Program(["node", "api.mjs", database, HOST, port]);
await until(() => api.hasPrinted("listening"));

async function isServed() {
  const response = await fetch(`http://${HOST}:${port}/`);
  console.log(await response.text());
  return response.ok;
}

await isServed();
await startPostgres(databasePort);
execFileSync("psql", [`postgres://postgres@${database}`, "--command=create table elements (value integer)"]);
const hasRecovered = await within(15, isServed);
conclude(!hasRecovered);
