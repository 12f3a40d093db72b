// What the run tested: the faults, their effect on clients, and the checkers.

import {faultColor, swatch} from "../colors.js";
import {asText, count, el, milliseconds, table} from "../dom.js";
import {badge, card, fold, nodeList, percent, shortened} from "../widgets.js";
import {observedInWords} from "./observations.js";
import {clusterNodes, longTable, omissionNote, subline, subsection, timeCell} from "./parts.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("../data.js").Band} Band */
/** @typedef {{class: string, installed: number, skipped: number, indeterminate: number, healed: number, reasons: string[], evidence_sample: unknown}} FaultCount */
/** @typedef {{position: number, ok: number, sent: number, gap_during_ms: number, gap_before_ms: number, recovery_ms: ?number}} Impact */
/** @typedef {{name: string, verdict: import("../widgets.js").Tone, algorithm: string, millis: number, reason: string, details: Record<string, any>}} Checker */

/** The kinds of a fault that only say how its nodes were chosen. */
const SELECTORS = ["one", "minority", "majority", "all"];
/** A shorter time without a success is normal at low rates. */
const NOTABLE_GAP_MS = 500;

/**
 * @param {Run} data
 * @param {Checker[]} checkers
 */
function classTable(data, checkers) {
  /** @type {FaultCount[]} */
  const faults = data.coverage.faults;
  const served = new Map(Object.entries(checkers.find(checker => checker.name === "service")?.details.by_fault ?? {}));
  const columns = [{head: "Fault"}, ...["Injected", "Healed", "Successes while active", "Changes among them"].map(head => ({head, number: true})), {head: "Evidence (one example)", wide: true}];
  return faults.length > 0 && table(columns, faults.map(fault => [
    [swatch(faultColor(fault.class)), fault.class],
    [fault.installed || data.overview.stopped_at_proof ? count(fault.installed) : badge("unknown", "never"),
      fault.skipped > 0 && subline(count(fault.skipped) + " skipped"), fault.indeterminate > 0 && subline(count(fault.indeterminate) + " not confirmed")],
    count(fault.healed),
    ...["ok", "changes"].map(name => served.has(fault.class) ? count(served.get(fault.class)[name]) : "–"),
    [shortened(observedInWords(fault.evidence_sample, clusterNodes(data)), 160),
      fault.reasons.length > 0 && subline(fault.skipped && !fault.indeterminate && fault.healed === fault.installed ? "Skipped: " : "Problems: ", shortened(fault.reasons.join("; "), 160))],
  ]));
}

/**
 * @param {Run} data
 * @param {Band} band
 */
function faultCell(data, band) {
  const all = clusterNodes(data), nodes = nodeList(band.nodes, all);
  const kind = band.kind && !(nodes && SELECTORS.includes(band.kind)) ? ` (${band.kind})` : "";
  const others = data.bands.filter(other => other !== band && other.outcome !== "skipped" && other.from < band.to && band.from < other.to);
  const observed = Object.entries({"At the start": band.evidence, "At the end": band.heal_evidence}).filter(([, evidence]) => evidence);
  const name = [swatch(faultColor(band.class)), band.class + kind, nodes && ": " + nodes + (band.class === "partition" && (!kind || band.kind === "primaries") ? " cut off" : "")];
  if (band.outcome === "skipped") return [name, subline(shortened("Skipped: " + (band.reason ?? "no reason was recorded"), 160))];
  return [
    observed.length ? fold(name, () => observed.map(([when, evidence]) => subline(shortened(`${when}: ${observedInWords(evidence, all) || "no details"}`, 400)))) : name,
    band.outcome === "indeterminate" && subline(shortened("Not confirmed: " + (band.reason ?? "no reason was recorded"), 160)),
    others.length > 0 && subline("Overlaps with " + [...new Set(others.map(other => other.class))].join(", ")),
  ];
}

/** @param {Impact} [impact] */
function impactCells(impact) {
  if (!impact) return ["–", "–", "–"];
  return [
    impact.sent ? [percent(impact.ok, impact.sent), subline(`${count(impact.ok)} of ${count(impact.sent)}`)] : "none sent",
    [milliseconds(impact.gap_during_ms), impact.gap_before_ms >= NOTABLE_GAP_MS && subline(`none for ${milliseconds(impact.gap_before_ms)} before`)],
    impact.recovery_ms === null ? "–" : milliseconds(impact.recovery_ms),
  ];
}

/** @param {Run} data */
function faultTable(data) {
  /** @type {Impact[]} */
  const impacts = data.clock.timed ? data.stats.impacts : [];
  const columns = [{head: "Fault", wide: true},
    ...["Start", "Duration", "Succeeded", "Longest time without a success", "Recovery"].map(head => ({head, number: true}))];
  /** @param {Band} band */
  const duration = band => band.outcome === "skipped" || !data.clock.timed ? "–" : band.healed ? milliseconds((band.to - band.from) * 1e3) : band.open ? "until the end" : "heal not confirmed";
  return [
    el("p", {class: "small muted"}, "Each row counts the operations sent while its fault was active, and those that succeeded before the heal began. ",
      "Recovery is the time from the heal until every client was served, if no other fault was active."),
    longTable(columns, data.bands, band => [faultCell(data, band), timeCell(data, band.from), duration(band),
      ...impactCells(impacts.find(impact => impact.position === band.position))], 20),
    omissionNote(data.stats.impacts_omitted, "later fault", "with figures only in results.json."),
  ];
}

/** @param {Checker[]} checkers */
function checkerTable(checkers) {
  return table([{head: "Checker"}, {head: "Verdict"}, {head: "Algorithm"}, {head: "Time", number: true}, {head: "Result", wide: true}],
    checkers.map(({name, verdict, algorithm, millis, reason, details}) => [name, badge(verdict, verdict), algorithm, millis ? milliseconds(millis) : "< 1 ms",
      [shortened(reason, 200), Object.keys(details).length > 0 && fold("Details (JSON)", () => el("pre", {}, asText(details)))]]));
}

/** @param {Run} data */
export function coverageSection(data) {
  if (data.start_failure) return null;
  // A test without a workload has no operations to count.
  if (data.test && data.ops.count === 0) return data.bands.length > 0 ? card("coverage", "Faults", null, faultTable(data)) : null;
  /** @type {Checker[]} */
  const checkers = data.checkers;
  const isStopped = data.overview.stopped_at_proof;
  const verdict = isStopped ? badge("neutral", "stopped at a violation") : data.coverage.verdict === "thin" ? badge("unknown", "insufficient") : data.low_service ? badge("unknown", "low") : badge("valid", "sufficient");
  return card("coverage", "Coverage", verdict,
    el("p", {class: "lead"}, isStopped ? "The violation was proven before the end of the schedule. These figures cover the run up to then." : data.coverage.reason, data.reach && ` ${data.reach}`, data.pacing.map((/** @type {string} */ text) => ` Fault timing: ${text}.`)),
    data.scenarios.length > 0 && el("ul", {}, data.scenarios.map((/** @type {string} */ line) => el("li", {}, line))),
    classTable(data, checkers),
    data.bands.length > 0 && subsection(`Each fault and its effect on clients (${count(data.bands.length)})`, () => faultTable(data)),
    checkers.length > 0 && subsection(`Checkers (${checkers.length})`, () => checkerTable(checkers), data.verdict === "unknown"));
}
