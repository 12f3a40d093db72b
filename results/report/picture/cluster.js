// The rows that show the state of the cluster: faults, crashes and leaders.

import {faultColor} from "../colors.js";
import {clockText} from "../data.js";
import {count} from "../dom.js";
import {skippedBands} from "../incidents.js";
import {hashOf} from "../view.js";
import {naturalOrder} from "../widgets.js";
import {fromTo} from "./labels.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("../data.js").Band} Band */
/** @typedef {import("./marks.js").Mark} Mark */

/** A row with more marks has no room for labels beside them. */
const FEW = 2;
const VERBS = new Map([["kill", "killed"], ["pause", "paused"], ["terminate", "terminated"]]);

/** @param {string[]} nodes */
function listed(nodes) {
  return nodes.length > 6 ? `${nodes.length} nodes` : [...nodes].sort(naturalOrder).join(", ");
}

/** The other side of a partition, if it cuts all links between the two sides in both directions. @param {Band} band */
function otherSide({nodes, value}) {
  const grudge = value?.grudge ?? {};
  /** @param {string} a @param {string} b */
  const drops = (a, b) => Array.isArray(grudge[a]) && grudge[a].includes(b);
  const others = Object.keys(grudge).filter(node => !nodes.includes(node));
  return others.length && nodes.every(a => others.every(b => drops(a, b) && drops(b, a))) ? others : null;
}

/** @param {Band} band */
function faultLabels(band) {
  const nodes = listed(band.nodes), name = band.kind ? `${band.class} (${band.kind})` : band.class;
  if (band.outcome !== "installed") return [`${name}${nodes && " on " + nodes}, not confirmed`, band.class + "?"];
  if (!nodes) return [name, band.class];
  const others = band.class === "partition" && otherSide(band);
  if (others) return [`partition: ${nodes} cut off from ${listed(others)}`, `${nodes} cut off`, band.class];
  const subject = typeof band.value?.process === "string" ? `${band.value.process} on ${nodes}` : nodes;
  if (VERBS.has(band.class)) return [`${subject} ${VERBS.get(band.class)}`, band.class];
  if (band.value?.disk?.["power-failure"]) return [`power failure on ${nodes} (${band.label})`, `power failure on ${nodes}`, "power failure", band.class];
  return [`${name} on ${nodes}`, name, band.class];
}

/** @param {Run} data @param {Band} band @returns {Mark} */
function faultMark(data, band) {
  const labels = faultLabels(band);
  const end = band.movesOn ? "then moved" : band.open ? "no healing recorded" : band.healed ? "then healed" : "healing not confirmed";
  return {
    kind: "fault" + (band.outcome === "installed" ? "" : " uncertain"), from: band.from, to: band.to, color: faultColor(band.class),
    labels: band.healed === false ? [`${labels[0]}; ${end}`, ...labels] : labels, hash: hashOf({t: band.from}),
    detail: `Fault: ${labels[0]}, ${fromTo(data, band.from, band.to)}; ${end}${band.heal_reason ? ` (${band.heal_reason})` : ""}.`,
  };
}

/**
 * A reign is dashed only while another node claims the same or a later term.
 * @param {Run} data @param {import("../data.js").Reign} reign @param {import("../data.js").Reign[]} shown @returns {Mark[]}
 */
function leaderMarks(data, reign, shown) {
  const {node, term, from, to} = reign;
  // Nodes that lead from the same moment on may be the primaries of different shards.
  const rivals = shown.filter(other => other.node !== node && other.from < to && from < other.to && other.from !== from
    && (term === null || other.term === null || other.term >= term));
  const overlap = [Math.max(from, Math.min(...rivals.map(it => it.from))), Math.min(to, Math.max(...rivals.map(it => it.to)))];
  const edges = rivals.length ? [from, ...overlap, to] : [from, to], suffix = term === null ? "" : ` (term ${term})`;
  const lies = Boolean(data.overview.liars?.includes(node));
  return edges.slice(1).flatMap((end, n) => {
    const start = edges[n], isDisputed = n === 1, words = `${node} ${isDisputed ? "believes it leads" : "leads"}${lies ? " and lies" : ""}`;
    return start < end || !rivals.length ? [{
      kind: "leader" + (isDisputed ? " uncertain" : ""), from: start, to: end, color: lies ? "--info" : isDisputed ? "--leader-stale" : "--leader",
      labels: [words + suffix, words, node], hash: hashOf({t: start}),
      detail: `${node} reported that it was the leader${suffix} ${fromTo(data, start, end)}${isDisputed ? ", and so did another node" : ""}.`,
    }] : [];
  });
}

/** @param {Run} data @param {import("./marks.js").Scale} scale @returns {import("./marks.js").Row[]} */
export function clusterRows(data, scale) {
  /** @param {{from: number, to: number}} span */
  const isShown = span => span.from < scale.to && span.to > scale.from;
  /** @param {string} name @param {Mark[]} marks */
  const row = (name, marks) => ({name, maxLanes: 3, marks: marks.map(mark => ({...mark, inside: marks.length > FEW || name === "Leader"}))});
  const reigns = data.reigns.filter(isShown);
  const crashes = data.crashes.map(({at, node, status, excuse}) => ({
    kind: excuse ? "crash" : "crash violation", from: at, to: at, labels: [`${node} crashed (${status})`, `${node} crashed`], hash: hashOf({t: at}),
    detail: `The server on ${node} crashed at ${clockText(data, at)} (${status}).`,
  }));
  return [
    row("Fault", data.faults.filter(isShown).map(band => faultMark(data, band))),
    row("Crash", crashes.filter(isShown)),
    row("Leader", reigns.flatMap(reign => leaderMarks(data, reign, reigns)).filter(isShown)),
  ];
}

/** The faults that a run without a verdict has skipped, with one mark for each class. @param {Run} data @returns {import("./marks.js").Row} */
export function skippedRow(data) {
  const skipped = skippedBands(data);
  const marks = [...new Set(skipped.map(band => band.class))].map(name => {
    const bands = skipped.filter(band => band.class === name);
    /** @param {Band} band */
    const because = band => band.reason ? ": " + band.reason : "";
    const parts = bands.map(band => ({kind: "attempt", from: band.from, to: band.from, detail: `The fault ${name} was skipped at ${clockText(data, band.from)}${because(band)}.`}));
    const from = parts[0].from, to = parts[parts.length - 1].to;
    const short = `${name} skipped${bands.length > 1 ? ` ${count(bands.length)} times` : ""}`, long = short + because(bands[0]);
    return {kind: "skipped", from, to, parts, color: faultColor(name), labels: [long, short], hash: hashOf({t: from}), detail: `The fault ${long}, ${fromTo(data, from, to)}.`};
  });
  return {name: "Skipped", marks};
}
