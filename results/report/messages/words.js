// Describes entries in labels and in the details of a row.

import {clockText} from "../data.js";
import {el, milliseconds} from "../dom.js";
import {timelineSpanLabel} from "../timeline/details.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./data.js").MessageJournal} Journal */
/** @typedef {import("./types.js").Entry} Entry */

const MAX_LISTED = 5;
/** A label leaves out the clauses of a longer text that are not about the violation. */
const MAX_LABEL = 100;
const ROLE_FIELDS = ["role", "term", "view"];

/** @param {Run} data @param {number} time */
export function entryTime(data, time) { return clockText(data, time, 1e-6); }

/** @param {Journal} journal @param {number[]} lanes */
export function laneNames(journal, lanes) {
  const names = [...new Set(lanes)].sort((a, b) => a - b).map(lane => journal.lanes[lane]);
  return names.length > MAX_LISTED ? names.length + " servers" : names.join(", ");
}

/** @param {Journal} journal @param {Entry[]} entries */
export function messageRoute(journal, entries) {
  return `${laneNames(journal, entries.map(it => it.node))} → ${laneNames(journal, entries.map(it => it.to))}`;
}

/** Prefers the words of the top of the page. @param {Run} data @param {import("../data.js").Band} band @returns {string} */
export function faultWords(data, band) {
  const isCut = band.class === "partition" && band.nodes.length > 0 && band.outcome === "installed";
  const listed = band.shapes.length ? [] : data.explanation.faults;
  return listed.find((/** @type {{position: number}} */ it) => it.position === band.position)?.label
    ?? timelineSpanLabel(band) + (isCut ? " cut off" : "");
}

/** Whether `text` has `name`, and not just the start or end of a longer word. @param {string} text @param {string} name */
function hasWord(text, name) {
  return text.split(name).some((after, n, parts) => n > 0 && !/^\w/.test(after) && !/\w$/.test(parts[n - 1]));
}

/** Whether a field, such as `key r4` or `transaction 7`, is what the violation is about. @param {Run} data @param {string} name */
export function namesTopic({explanation: {key, invariant}}, name) {
  return Boolean(key && hasWord(name, key)) || /\d$/.test(name) && hasWord(invariant ?? "", name);
}

/** @param {Run} data @param {string} text */
export function labelText({explanation: {key}}, text) {
  const clause = key && text.length > MAX_LABEL && text.split(", ").slice(1).find(it => hasWord(it, key));
  return clause && !hasWord(text.slice(0, MAX_LABEL / 2), key) ? `… ${clause}${text.endsWith(clause) ? "" : " …"}` : text;
}

/** Such as "became leader in term 4". @param {Entry} entry @param {Map<string, string>} fields the state after it */
export function roleWords({changes, leads}, fields) {
  const role = changes.find(([name]) => name === "role")?.[1] ?? (leads === null ? null : leads ? "leader" : "follower");
  const counter = ROLE_FIELDS.slice(1).find(name => fields.has(name));
  const term = counter && `${counter} ${fields.get(counter)}`;
  return role ? `became ${role}${term ? " in " + term : ""}` : "moved to " + term;
}

/** Whether a server changed its role or term. @param {Entry} entry */
export function changesRole({changes, leads}) {
  return leads !== null || changes.some(([name, value]) => value !== null && ROLE_FIELDS.includes(name));
}

/** What a server did, without its name. @param {Entry} entry */
export function eventWords({kind, text, changes}) {
  const reason = text ? ": " + text : "";
  if (kind !== "state") {
    /** @type {Record<string, string>} */
    const words = {fsync: "fsync", start: "started", crash: "stopped", pause: "paused", resume: "resumed"};
    return words[kind] ? words[kind] + reason : text;
  }
  const role = changes.find(([name]) => name === "role")?.[1], rest = changes.filter(([name]) => name !== "role");
  // Where one field replaces another, the new one says enough.
  const kept = rest.some(([, value]) => value !== null) ? rest.filter(([, value]) => value !== null) : rest;
  return [role && "became " + role, ...kept.map(([name, value]) => value === null ? name + " removed" : `${name} = ${value}`)].filter(Boolean).join(", ");
}

/** Says which messages of a row were dropped, delayed or duplicated. @param {Journal} journal @param {Entry[]} entries */
export function fateTags(journal, entries) {
  const isBroadcast = entries.every(it => it.node === entries[0].node);
  const which = (/** @type {Entry[]} */ some) => some.length === entries.length ? ""
    : (isBroadcast ? " to " : " from ") + laneNames(journal, some.map(it => isBroadcast ? it.to : it.node));
  const tag = (/** @type {string} */ name, /** @type {string} */ text) => el("span", {class: "fate is-" + name}, text);
  const late = entries.filter(it => it.isDelayed);
  return [
    [...new Set(entries.map(it => it.lost))].filter(Boolean).map(reason => tag("dropped", `dropped${which(entries.filter(it => it.lost === reason))}: ${reason}`)),
    late.length > 0 && tag("delayed", `delayed${which(late)}: ${milliseconds(Math.max(...late.map(it => it.latency ?? 0)) * 1e3)}`),
    entries[0].isCopy && tag("copy", "duplicate"),
  ];
}

/** @param {Run} data @param {Entry} entry */
function fate(data, {time, latency, lost, isCopy, isDelayed}) {
  const end = lost ? "dropped: " + lost : latency === null ? "no arrival was recorded"
    : `arrived at ${entryTime(data, time + latency)}, after ${latency ? milliseconds(latency * 1e3) : "0 µs"}${isDelayed ? " (delayed)" : ""}`;
  return `${isCopy ? "duplicate, " : ""}sent at ${entryTime(data, time)}, ${end}`;
}

/** The complete content of a row, and the times of each of its entries. @param {Run} data @param {Journal} journal @param {Entry[]} entries */
export function entryDetails(data, journal, entries) {
  const [first] = entries, isMessage = first.kind === "message";
  const content = isMessage ? `${first.type} ${first.text}`.trim()
    : first.changes.map(([name, value]) => value === null ? name + " removed" : `${name} = ${value}`).join("\n") || eventWords(first);
  return el("div", {class: "entry-details"}, el("pre", {}, content), entries.map(entry => el("div", {},
    el("b", {}, isMessage ? messageRoute(journal, [entry]) : journal.lanes[entry.node]), " ", isMessage ? fate(data, entry) : "at " + entryTime(data, entry.time))));
}
