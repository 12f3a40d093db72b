// The limits that a run has exceeded, the events of its servers and its skipped faults, as the plots draw them.

import {secondsLabel} from "./charts/scales.js";

/** @typedef {import("./data.js").Run} Run */
/**
 * As `record/measurements.rs` writes it, with times in ns.
 * @typedef {{limit: {kind: string, ms?: number, percentile?: number}, status: string, span: ?[number, number], text: string}} Measurement
 */
/** @typedef {{kind: string, time: number, until: ?number, text: string}} ServerEvent */
/**
 * `limitAt` is the time at which an outage reached its limit.
 * @typedef {import("./data.js").Span & {note: string, open?: boolean, limitAt?: number}} Incident
 */

/** The outages that exceeded a limit. @param {Run} data @returns {Incident[]} */
export function brokenLimits(data) {
  /** @type {Measurement[]} */
  const all = data.overview.limits;
  return all.flatMap(({limit, status, span, text}) => {
    if (!span || limit.kind === "max-latency" || status === "kept") return [];
    const [from, to] = span.map(ns => ns / 1e9), isProven = status === "broken";
    return [{
      from, to, label: text, color: isProven ? "--violation" : "--info",
      note: isProven ? "It breaks a limit of the run" : "The harness was stalled meanwhile",
      limitAt: limit.ms === undefined ? undefined : from + limit.ms / 1e3,
    }];
  });
}

/** @param {Run} data */
export function latencyLimits(data) {
  /** @type {Measurement[]} */
  const all = data.overview.limits;
  return all.filter(({limit}) => limit.kind === "max-latency").map(({limit: {ms = 0, percentile}, status}) =>
    ({seconds: ms / 1e3, name: `p${percentile} limit: ${secondsLabel(ms / 1e3)}`, color: status === "broken" ? "--violation" : "--muted"}));
}

/** The times in which a server did not answer. @param {Run} data @returns {Incident[]} */
export function serverSilences(data) {
  /** @type {ServerEvent[]} */
  const all = data.overview.server_events;
  return all.filter(event => event.kind === "stopped-answering").map(({time, until, text}) => ({
    from: time / 1e9, to: until === null ? data.last : until / 1e9, open: until === null,
    label: text, color: "--fault-other", note: "Observed; no fault of the run explains it",
  }));
}

/** The restarts and changes of role. The exit of a container is among the crashes. @param {Run} data */
export function serverMoments(data) {
  /** @type {ServerEvent[]} */
  const all = data.overview.server_events;
  return all.filter(event => ["restarted", "changed-role"].includes(event.kind)).map(({time, text}) => ({at: time / 1e9, text, color: "--ink"}));
}

/** Skipped faults are drawn only in a run without a verdict, which they can explain. @param {Run} data */
export function skippedBands(data) {
  return data.explanation.outcome === "unknown" ? data.bands.filter(band => band.outcome === "skipped") : [];
}

/** @param {Run} data @returns {Incident[]} */
export function skippedFaults(data) {
  return skippedBands(data).map(({from, label, color, reason}) => ({from, to: from, label: label + " skipped", color, note: reason ?? "No reason was recorded"}));
}
