// The broker is unavailable for longer than the 20 s for which the library waits for a channel.

import { HOST, Program, conclude, directory, freePort, startClient, until, within } from "./experiment.mjs";
import { startRelay } from "./relay.mjs";

const port = await freePort();
const mapperPort = await freePort();
const clusterPort = await freePort();
const env = {
  PATH: process.env.PATH,
  HOME: directory,
  ERL_EPMD_PORT: String(mapperPort),
  RABBITMQ_NODENAME: "rabbit@localhost",
  RABBITMQ_NODE_IP_ADDRESS: HOST,
  RABBITMQ_NODE_PORT: String(port),
  RABBITMQ_DIST_PORT: String(clusterPort),
  RABBITMQ_MNESIA_BASE: directory,
  RABBITMQ_LOG_BASE: directory,
  RABBITMQ_LOGS: "-",
  RABBITMQ_ENABLED_PLUGINS_FILE: "none",
  RABBITMQ_SERVER_ERL_ARGS: "+S 1:1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}",
};
// Erlang would otherwise start this as a daemon, which outlives the script.
new Program(["epmd", "-address", HOST, "-port", mapperPort]);
const server = new Program(["/usr/lib/rabbitmq/bin/rabbitmq-server"], { env, cwd: directory });
await until(() => server.hasPrinted("Server startup complete"));
const relay = await startRelay(port);
const client = await startClient(relay.port);
await until(() => client.succeeds("submit", 1));

server.signal("SIGSTOP");
for (const link of relay.links) link.client.end();
await within(30, () => client.succeeds("submit", 2));
server.signal("SIGCONT");
const hasRecovered = await within(20, () => client.succeeds("submit", 3));
conclude(!hasRecovered);
