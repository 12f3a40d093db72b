// Arranges the entries that are shown as rows, with folds for the others and with the faults between them.

import {count, milliseconds, plural} from "../dom.js";
import {changesRole} from "./words.js";

/** @typedef {import("./data.js").MessageJournal} Journal */
/** @typedef {import("./types.js").Entry} Entry */
/** @typedef {import("./types.js").Row} Row */

/** An entry can move up by this many rows to join others that are alike. */
const MAX_MOVE = 8;
/** A run of at most this many entries is sketched instead of being counted. */
const MAX_SKETCHED = 60;
const MAX_FAULT_ROWS = 40;

/** @param {Journal} journal @param {Entry} a @param {Entry} b */
function areAlike({causal, cause}, a, b) {
  const standsAlone = (/** @type {Entry} */ {at}) => at === cause?.focus || at === cause?.answer;
  // Equal changes of role can belong to different terms.
  return !changesRole(a) && a.kind === b.kind && a.type === b.type && a.text === b.text && a.isCopy === b.isCopy && causal.has(a.at) === causal.has(b.at)
    && String(a.changes) === String(b.changes) && !standsAlone(a) && !standsAlone(b);
}

/** Joins the messages of each broadcast, and a line that one step logs repeatedly. @param {Journal} journal @param {Entry[]} entries */
function joinBroadcasts(journal, entries) {
  /** @type {Entry[][]} */
  const groups = [];
  for (const entry of entries) {
    const fits = (/** @type {Entry[]} */ group) => areAlike(journal, group[0], entry) && group.every(it => it.node === entry.node && it.time === entry.time
      && (entry.to < 0 ? entry.kind === "log" : it.to !== entry.to && !journal.isClient(it.to) && !journal.isClient(entry.to)));
    const group = groups.slice(-MAX_MOVE).find(fits);
    if (group) group.push(entry); else groups.push([entry]);
  }
  return groups;
}

/**
 * Joins what several servers did alike, such as the votes for one candidate. No entry moves past a row that involves
 * its server or in which its recipient acts, so every lane keeps its order.
 * @param {Journal} journal @param {Entry[][]} groups
 */
function joinReplies(journal, groups) {
  /** @type {Entry[][]} */
  const joined = [];
  for (const group of groups) {
    const [entry] = group;
    const blocks = (/** @type {Entry[]} */ row) => row.some(it => it.node === entry.node || it.to === entry.node || it.node === entry.to);
    const fits = (/** @type {Entry[]} */ row) => areAlike(journal, row[0], entry) && entry.time - row[0].time < journal.delay
      && row.every(it => it.to === entry.to && !journal.isClient(it.node));
    const candidates = group.length > 1 || journal.isClient(entry.node) ? [] : joined.slice(-MAX_MOVE).reverse();
    const row = candidates.find(it => blocks(it) || fits(it));
    if (row && !blocks(row)) row.push(entry); else joined.push(group);
  }
  return joined;
}

/**
 * The row for what lies between two rows, if there is anything to say.
 * @param {Journal} journal @param {Entry[]} shown @param {{from: number, to: number}} range @param {Entry | undefined} before @param {Entry | undefined} after
 * @returns {Row[]}
 */
function foldBetween(journal, shown, range, before, after) {
  const from = before ? before.at + 1 : range.from, to = after ? after.at : range.to;
  const moved = shown.filter(entry => entry.at >= from && entry.at < to), {heartbeats, missing, ...sum} = journal.tally(from, to);
  const messages = sum.messages - moved.filter(entry => entry.kind === "message").length, others = to - from - moved.length;
  const seconds = before && after ? after.time - before.time : 0, isShort = before && after && seconds < journal.delay && others <= MAX_SKETCHED;
  if (!messages && (isShort || !others && !seconds)) return [];
  const row = {is: /** @type {const} */ ("fold"), key: "fold" + from, time: (before ?? after)?.time ?? 0, from, to};
  const which = before && after ? "other " : after ? "earlier " : before ? "later " : "";
  const amount = !messages ? others && plural(others, which + "event") : plural(messages, messages === heartbeats ? "heartbeat" : which + "message");
  const text = [amount, seconds && milliseconds(seconds * 1e3) + (amount ? "" : " later")].filter(Boolean).join(", ")
    + (missing ? `; ${count(missing)} are left out of this page` : "");
  const hidden = () => Array.from({length: to - from}, (_, n) => journal.entry(from + n) ?? []).flat().filter(it => it.to >= 0 && !moved.includes(it));
  return [{...row, text, sketch: isShort ? hidden() : null}];
}

/** Whether a fault is active. @param {import("../data.js").Band} band @param {number} time */
export function faultCovers(band, time) {
  return band.from <= time && (band.open || time < band.to);
}

/**
 * @param {Journal} journal
 * @param {Entry[]} shown in order
 * @param {{from: number, to: number}} range the positions that the rows cover
 * @param {import("../data.js").Band[]} faults
 * @returns {Row[]}
 */
export function diagramRows(journal, shown, range, faults) {
  const groups = joinReplies(journal, joinBroadcasts(journal, shown));
  const isMoveBetweenRows = (/** @type {import("../data.js").Band} */ band) => band.shapes.length > 0
    && band.from > shown[0]?.time && band.from <= shown[shown.length - 1].time;
  const isShown = (/** @type {import("../data.js").Band} */ band) => isMoveBetweenRows(band) || groups.some(([entry]) => faultCovers(band, entry.time));
  /** @type {Row[]} Rows that belong before the first entry at or after their time. */
  let waiting = faults.filter(isShown).slice(-MAX_FAULT_ROWS / 2)
    .flatMap(band => (band.open || band.movesOn ? [false] : [false, true])
      .map(hasEnded => ({is: "fault", key: `fault${band.position}-${hasEnded}`, time: hasEnded ? band.to : band.from, band, hasEnded})));
  const rows = groups.flatMap((entries, n) => {
    const [first] = entries, due = waiting.filter(row => row.time <= first.time).sort((a, b) => a.time - b.time);
    waiting = waiting.filter(row => row.time > first.time);
    for (const entry of entries.filter(it => it.isDelayed)) {
      const time = Math.round((entry.time + (entry.latency ?? 0)) * 1e6) / 1e6;
      // The row of the message suffices if nothing is shown before it arrives.
      if (groups[n + 1]?.[0].time < time) waiting.push({is: "arrival", key: "arrival" + entry.at, time, entries: [entry]});
    }
    /** @type {Row} */
    const row = {is: "entries", key: "entry" + first.at, time: first.time, entries};
    return [...foldBetween(journal, shown, range, groups[n - 1]?.[0], first), ...due, row];
  });
  return [...rows, ...foldBetween(journal, shown, range, groups.at(-1)?.[0], undefined)];
}
