// The picture of a run that did not recover, served almost nothing or lacked a fault.

import {clockText} from "../data.js";
import {count, plural} from "../dom.js";
import {brokenLimits} from "../incidents.js";
import {hashOf} from "../view.js";
import {naturalOrder} from "../widgets.js";
import {clusterRows, skippedRow} from "./cluster.js";
import {fromTo, sceneSeconds} from "./labels.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./marks.js").Mark} Mark */
/** @typedef {import("./marks.js").Row} Row */
/** @typedef {import("./scene.js").Answers} Answers */
/** @typedef {import("./scene.js").Service} Service */
/** @typedef {Service["nodes"][number]} Node */

const PHASES = new Map([["heal", ["healing all faults", "healing"]], ["recovery", ["waiting for recovery", "waiting"]]]);
const MAX_OUTAGES = 2;
const MAX_NAMED_OPERATIONS = 2;

/** @param {Run} data @returns {Row} */
function healingRow(data) {
  const marks = data.phases.flatMap(({at, name}, n) => {
    const labels = PHASES.get(name), to = data.phases[n + 1]?.at ?? data.last;
    return labels ? [{kind: "phase", from: at, to, labels, alignEnd: true, hash: hashOf({t: at}), detail: `Stormglass was ${labels[0]} ${fromTo(data, at, to)}.`}] : [];
  });
  return {name: "Healing", marks: marks.reverse()};
}

/** What the verdict is about: the part that has not recovered, or else the outages that lasted or broke a limit. @param {Run} data @param {Service} service @returns {Row} */
function outageRow(data, {part}) {
  /** @param {number} from @param {number} to @param {string[]} labels @returns {Mark} */
  const mark = (from, to, labels) =>
    ({kind: "outage violation", from, to, labels: labels.map(label => "✕ " + label), hash: hashOf({t: from}), detail: `Outage ${fromTo(data, from, to)}: ${labels[0]}.`});
  const {outcome, time} = data.explanation;
  /** @type {{from: number, unended_at: ?number, affected: string, errors: string[]}[]} */
  const outages = outcome === "not-recovered" ? data.overview.outages : [];
  const lasting = outages.flatMap(({from, unended_at: to, affected, errors}) =>
    to === null ? [] : [mark(from, to, [...errors.slice(0, 1).map(error => `${affected}, until the end (${error})`), `${affected}, until the end`, affected])]);
  const broken = brokenLimits(data).filter(it => it.color === "--violation").map(({from, to, label}) => mark(from, to, [label, "limit broken"]));
  const named = outcome === "not-recovered" && part && time !== null && mark(time / 1e9, data.last, [part.replaceAll("`", "")]);
  return {name: "Outage", marks: [...named ? [named] : lasting.slice(0, MAX_OUTAGES), ...broken]};
}

/** Whether nothing has succeeded since the healing, or at all. @param {Run} data @param {Answers} answers */
function isDown(data, {last_success: last, failures_since: failures}) {
  const recovery = data.phases.find(phase => phase.name === "recovery")?.at ?? -Infinity;
  return failures > 0 && (last === null || sceneSeconds(data, last) < recovery);
}

/** @param {Answers} answers */
function failedShare({since_healing: [served, refused, failed]}) {
  return failed && failed / (served + refused + failed);
}

/** A bar for the answers, and a red one from the last success on if they never succeeded again. @param {Run} data @param {Answers} answers @param {string} name @returns {Mark[]} */
function answerMarks(data, answers, name) {
  /** @param {number[][]} spans @param {string} kind @param {string} verb */
  const partsOf = (spans, kind, verb) => spans.map(([first, last, number]) => {
    const from = sceneSeconds(data, first), to = sceneSeconds(data, last);
    return {kind, from, to, isStripe: kind === "failed", detail: `${name}: ${plural(number, "operation")} ${verb} ${fromTo(data, from, to)}.`};
  });
  const parts = [...partsOf(answers.refused, "unserved", "had no effect"), ...partsOf(answers.served, "served", "succeeded"), ...partsOf(answers.failed, "failed", "failed")];
  const from = Math.min(...parts.map(part => part.from)), to = Math.max(...parts.map(part => part.to));
  const last = answers.last_success === null ? null : sceneSeconds(data, answers.last_success);
  const short = last === null ? "no success" : `last success at ${clockText(data, last)}`;
  const long = answers.failures_since ? `${short}${last === null ? "" : ", then none"} in ${plural(answers.failures_since, "operation")}` : short;
  const hash = hashOf({t: last ?? from});
  if (!isDown(data, answers)) {
    const [served, refused, failed] = answers.since_healing;
    const label = failed ? `${count(failed)} of ${plural(served + refused + failed, "operation")} failed after the healing` : long;
    return [{kind: "service", from, to, parts, labels: [label, short], hash, detail: `${name}: ${label}.`}];
  }
  const down = {kind: "down violation", from: last ?? from, to, labels: [long, short], hash, detail: `${name}: ${long}.`};
  if (last === null) return [down];
  const earlier = parts.filter(part => part.from <= last).map(part => ({...part, to: Math.min(part.to, last)}));
  return [{kind: "service", from, to: last, parts: earlier, labels: [], inside: true, detail: `${name}: operations succeeded ${fromTo(data, from, last)}.`}, down];
}

/** The operations that a node no longer serves have a row above its others. @param {Run} data @param {Node} node @param {string} name @returns {Row[]} */
function nodeRows(data, node, name) {
  if (!node.stuck) return [{name, marks: answerMarks(data, node, name)}];
  return [node.stuck, node].map(answers => {
    const all = answers.operations.join(", "), more = answers.operations.length - MAX_NAMED_OPERATIONS;
    const note = more > 0 ? `${answers.operations.slice(0, MAX_NAMED_OPERATIONS).join(", ")}, …` : all;
    const marks = answerMarks(data, answers, `${name} (${all})`);
    // The last success of the others would read as the node's health.
    return {name, note, marks: answers === node && !failedShare(node) ? marks.map(mark => ({...mark, labels: []})) : marks};
  });
}

/** Draws the `limit` nodes that did worst. @param {Run} data @param {Service} service @param {number} limit @returns {import("./marks.js").Picture} */
export function servicePicture(data, service, limit) {
  /** @param {Node} node */
  const rank = node => {
    const worst = node.stuck ?? node;
    return {node, share: isDown(data, worst) ? 2 : failedShare(worst), last: worst.last_success ?? -1};
  };
  const nodes = service.nodes.map(rank).sort((a, b) => b.share - a.share || a.last - b.last).slice(0, limit);
  const rows = nodes.flatMap(({node}) => nodeRows(data, node, node.node ?? (service.total > 1 ? "No node" : "Clients"))).sort((a, b) => naturalOrder(a.name, b.name));
  const skipped = skippedRow(data), outages = outageRow(data, service);
  return {
    times: [...[service.from, service.to].map(time => sceneSeconds(data, time)), ...data.crashes.map(crash => crash.at), ...skipped.marks.map(mark => mark.from)], focus: 0,
    notes: rows.length ? ["Blue: operations succeeded. Red: they failed. Grey: they were declined. Blank: none completed."] : [],
    rows: scale => [...clusterRows(data, scale), skipped, healingRow(data), outages, ...rows],
  };
}
