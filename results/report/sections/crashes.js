// What each killed server last did to its files, and what a power failure could undo.

import {el} from "../dom.js";
import {card} from "../widgets.js";
import {longTable, subline, timeCell} from "./parts.js";

/** @typedef {{node: string, file_operations?: {last: string[], not_durable: string[]}}} Killed */

/** @param {unknown} texts */
function lines(texts) {
  return Array.isArray(texts) && texts.length > 0 ? texts.map(text => el("div", {}, String(text))) : "none";
}

/** @param {import("../data.js").Run} data */
export function crashesSection(data) {
  const crashes = data.bands.flatMap(band => {
    /** @type {Killed[]} */
    const nodes = Array.isArray(band.evidence?.nodes) ? band.evidence.nodes : [];
    return nodes.filter(it => it?.file_operations).map(killed => ({band, killed}));
  });
  if (crashes.length === 0) return null;
  const columns = [{head: "Time", number: true}, {head: "Fault"}, {head: "Last file operations, oldest first", wide: true}, {head: "Not durable yet", wide: true}];
  return card("crashes", "Files at each crash", null, longTable(columns, crashes, ({band, killed}) => [
    timeCell(data, band.from),
    [`${band.class === "disk" ? "disk:" + band.kind : band.class} on ${killed.node}`, band.evidence.call && subline("Stopped " + band.evidence.call)],
    lines(killed.file_operations?.last),
    lines(killed.file_operations?.not_durable),
  ], 3));
}
