// The controls that choose which entries the diagram shows.

import {el} from "../dom.js";
import {clipText, naturalOrder} from "../widgets.js";
import {changesRole, eventWords} from "./words.js";

/** @typedef {import("./types.js").Entry} Entry */

/** @type {[string, (entry: Entry) => unknown][]} */
const GROUPS = [
  ["Dropped", entry => entry.lost], ["Delayed", entry => entry.isDelayed], ["Duplicates", entry => entry.isCopy],
  ["Roles and restarts", entry => changesRole(entry) || ["start", "crash", "pause", "resume"].includes(entry.kind)],
  ["Log lines", entry => entry.kind === "log"],
];

export class EntryFilter {
  /** @param {import("./data.js").MessageJournal} journal @param {() => void} changed */
  constructor(journal, changed) {
    const option = (/** @type {string} */ text, /** @type {string | number} */ value) => el("option", {value}, clipText(text, 60));
    this.journal = journal;
    this.lane = el("select", {"aria-label": "Server or client"}, option("All servers", ""), journal.lanes.map(option));
    this.type = el("select", {"aria-label": "Type"}, option("All types", ""), GROUPS.map(([name]) => option(name, name)),
      el("optgroup", {label: "Messages"}, journal.packed.types.filter(Boolean).sort(naturalOrder).map(name => option(name, ":" + name))));
    this.text = el("input", {type: "search", placeholder: "Text", "aria-label": "Text in a message", autocapitalize: "off", spellcheck: "false"});
    this.heartbeats = el("input", {type: "checkbox"});
    this.element = el("span", {input: changed}, this.lane, this.type, this.text, el("label", {}, this.heartbeats, "Heartbeats"));
  }

  get isActive() { return Boolean(this.lane.value || this.type.value || this.text.value.trim()); }

  reset() {
    for (const input of [this.lane, this.type, this.text]) input.value = "";
    this.heartbeats.checked = false;
  }

  /** A heartbeat is shown anyway if it is part of the cause, or if its type is chosen. @returns {(entry: Entry) => boolean} */
  test() {
    const lane = this.lane.value ? Number(this.lane.value) : null, type = this.type.value, text = this.text.value.trim().toLowerCase();
    const hasType = GROUPS.find(([name]) => name === type)?.[1] ?? ((/** @type {Entry} */ entry) => !type || ":" + entry.type === type);
    const showsHeartbeats = this.heartbeats.checked || type.startsWith(":");
    return entry => (showsHeartbeats || !entry.isHeartbeat || this.journal.causal.has(entry.at))
      && (lane === null || entry.node === lane || entry.to === lane) && Boolean(hasType(entry))
      && (!text || `${entry.type} ${eventWords(entry)} ${entry.lost}`.toLowerCase().includes(text));
  }
}
