// Chooses the columns of the diagram: the clients that are involved, then the servers, then services.

import {el} from "../dom.js";
import {serverLeads, serverStanding} from "./states.js";

/** With more servers than this, only those that are involved have a column. */
const ALL_SERVERS = 7;
/** Further lanes share a column. */
const MAX_SERVERS = 40, MAX_CLIENTS = 4;

export class DiagramLanes {
  /** @param {import("./data.js").MessageJournal} journal @param {import("./types.js").Entry[]} shown @param {string[]} nodes of the cluster */
  constructor(journal, shown, nodes) {
    const lanesOf = (/** @type {typeof shown} */ entries) => new Set(entries.flatMap(entry => [entry.node, entry.to]));
    const involved = lanesOf(shown), causal = lanesOf(shown.filter(entry => journal.causal.has(entry.at)));
    const all = [...journal.lanes.keys()], servers = all.filter(lane => !journal.isClient(lane));
    const isService = (/** @type {number} */ lane) => Number(!nodes.includes(journal.lanes[lane]));
    const own = (/** @type {number} */ lane) => ({name: journal.lanes[lane], lanes: [lane], isShared: false});
    /** @param {number[]} lanes @param {number} limit @param {number} kept @param {string} noun */
    const limited = (lanes, limit, kept, noun) => {
      if (lanes.length <= limit) return lanes.map(own);
      const first = new Set([...lanes].sort((a, b) => Number(causal.has(b)) - Number(causal.has(a))).slice(0, kept));
      const rest = lanes.filter(lane => !first.has(lane));
      return [...lanes.filter(lane => first.has(lane)).map(own), ...rest.length ? [{name: (kept ? "other " : "") + noun, lanes: rest, isShared: true}] : []];
    };
    const clients = all.filter(lane => journal.isClient(lane) && involved.has(lane));
    this.servers = servers.sort((a, b) => isService(a) - isService(b));
    this.columns = [
      ...limited(clients, MAX_CLIENTS, Math.min(clients.filter(lane => causal.has(lane)).length, MAX_CLIENTS), "clients"),
      ...limited(servers.filter(lane => servers.length <= ALL_SERVERS || involved.has(lane)), MAX_SERVERS, MAX_SERVERS - 1, "servers"),
    ];
    this.journal = journal;
    /** The width of a column, in percent. */
    this.width = 100 / Math.max(this.columns.length, 1);
    this.density = this.columns.length > 16 ? "many" : this.columns.length > 7 ? "several" : "few";
    this.indexes = new Map(this.columns.flatMap(({lanes}, n) => lanes.map(lane => [lane, n])));
  }

  /** The middle of a lane's column in percent, or NaN if it has none. @param {number} lane */
  x(lane) { return ((this.indexes.get(lane) ?? NaN) + 0.5) * this.width; }

  /** @param {number} lane */
  isShared(lane) { return this.columns[this.indexes.get(lane) ?? -1]?.isShared; }

  /** The names of the columns, with the roles of the servers. @param {import("./types.js").States} states */
  heads(states) {
    return this.columns.map(({name, lanes: [lane], isShared}) => {
      const fields = isShared ? new Map() : states[lane], standing = serverStanding(fields);
      const style = this.journal.isClient(lane) ? "is-client" : fields.has("") ? "is-stopped" : serverLeads(fields) ? "is-leader" : null;
      return el("div", {class: style, title: `${name} ${standing}`}, el("b", {}, name), el("span", {}, standing));
    });
  }
}
