// A set in a Yjs document. Each node accepts additions and broadcasts them, and repairs lost updates from its peers.

import { createHash } from "node:crypto";
// @ts-ignore: the linters do not install this package.
import * as Y from "yjs";
import { serve } from "../../../targets/helpers/simulated/node/simulation.mjs";

const REPAIR_MS = 200;

/** @param {Uint8Array} bytes */
const encode = (bytes) => Buffer.from(bytes).toString("base64");
/** @param {string} text */
const decode = (text) => Buffer.from(text, "base64");

class Replica {
  /** @param {import("../../../targets/helpers/simulated/node/simulation.mjs").Io} io */
  constructor(io) {
    this.io = io;
    this.document = new Y.Doc();
    // The library would draw it from the system's generator. Each start needs a new one.
    this.document.clientID = Math.floor(io.random() * 2 ** 32);
    this.elements = this.document.getArray("elements");
    for (const update of Object.values(io.disk)) Y.applyUpdate(this.document, decode(update));
    let stored = Object.keys(io.disk).length;
    this.document.on("update", (/** @type {Uint8Array} */ update, /** @type {string | null} */ peer) => {
      io.put(String(stored++), encode(update));
      if (!peer) io.broadcast({ type: "update", bytes: encode(update) });
    });
    io.setTimer("repair", REPAIR_MS);
  }

  /** @param {import("../../../targets/helpers/simulated/node/simulation.mjs").Request} request */
  request({ id, f, value }) {
    if (f === "elements") return this.io.ok(id, this.elements.toArray());
    // Inserts at random places make the library order concurrent ones.
    this.elements.insert(Math.floor(this.io.random() * (this.elements.length + 1)), [value]);
    this.io.ok(id);
  }

  /** @param {string} peer @param {{type: string, bytes: string}} message */
  message(peer, { type, bytes }) {
    if (type === "update") return Y.applyUpdate(this.document, decode(bytes), peer);
    this.io.send(peer, { type: "update", bytes: encode(Y.encodeStateAsUpdate(this.document, decode(bytes))) });
  }

  /** @param {string} name */
  timer(name) {
    this.io.setTimer(name, REPAIR_MS);
    const version = Y.encodeStateVector(this.document);
    this.io.broadcast({ type: "version", bytes: encode(version) });
    // Replicas that have the same updates must have the same order.
    this.io.agree("order of version", digest(version), digest(String(this.elements.toArray())));
  }
}

/** @param {string | Uint8Array} data */
function digest(data) {
  return createHash("sha1").update(data).digest().readUIntBE(0, 6);
}

serve(Replica);
