// A TCP relay on loopback, with which a script disturbs the connections to a server.

import { createConnection, createServer } from "node:net";
import { HOST, listen } from "./experiment.mjs";

/** @typedef {{client: import("node:net").Socket, server: import("node:net").Socket}} Link */
/** @typedef {"request" | "answer"} Direction */
/** @typedef {(link: Link, bytes: Buffer) => void} Action */

class Relay {
  port = 0;
  /** @type {Set<Link>} */
  links = new Set();
  /** @type {{direction: Direction, pattern: RegExp, action: Action} | undefined} */
  rule = undefined;

  /**
   * Gives the next bytes that match to `action`, and does not forward them.
   * @param {Direction} direction @param {RegExp} pattern @param {Action} action
   */
  intercept(direction, pattern, action) {
    this.rule = { direction, pattern, action };
  }

  hasIntercepted() {
    return this.rule === undefined;
  }

  /** @param {Link} link @param {Direction} direction */
  forward(link, direction) {
    const source = direction === "request" ? link.client : link.server;
    const destination = direction === "request" ? link.server : link.client;
    source.on("error", (error) => console.log(`relay: ${error}`));
    source.on("close", () => {
      this.links.delete(link);
      destination.end();
    });
    source.on("data", (/** @type {Buffer} */ bytes) => {
      const rule = this.rule;
      if (rule?.direction === direction && rule.pattern.test(bytes.toString("latin1"))) {
        this.rule = undefined;
        rule.action(link, bytes);
      } else {
        destination.write(bytes);
      }
    });
  }
}

/** @param {number} serverPort */
export async function startRelay(serverPort) {
  const relay = new Relay();
  const listener = createServer((client) => {
    const link = { client, server: createConnection(serverPort, HOST) };
    relay.links.add(link);
    relay.forward(link, "request");
    relay.forward(link, "answer");
  });
  relay.port = await listen(listener);
  return relay;
}
