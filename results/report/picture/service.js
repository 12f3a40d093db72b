// The picture of a run that did not recover or served almost nothing.

import {clockText} from "../data.js";
import {plural} from "../dom.js";
import {hashOf} from "../view.js";
import {naturalOrder} from "../widgets.js";
import {clusterRows} from "./cluster.js";
import {fromTo, sceneSeconds} from "./labels.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./marks.js").Row} Row */
/** @typedef {import("./scene.js").Service} Service */

const PHASES = new Map([["heal", ["healing all faults", "healing"]], ["recovery", ["waiting for recovery", "waiting"]]]);

/** @param {Run} data @returns {Row} */
function healingRow(data) {
  const marks = data.phases.flatMap(({at, name}, n) => {
    const labels = PHASES.get(name), to = data.phases[n + 1]?.at ?? data.last;
    return labels ? [{kind: "phase", from: at, to, labels, alignEnd: true, hash: hashOf({t: at}), detail: `Stormglass was ${labels[0]} ${fromTo(data, at, to)}.`}] : [];
  });
  return {name: "Healing", marks: marks.reverse()};
}

/** @param {Run} data @param {Service["nodes"][number]} node @param {string} name @returns {Row} */
function nodeRow(data, node, name) {
  /** @param {number[][]} spans @param {string} kind @param {string} verb */
  const partsOf = (spans, kind, verb) => spans.map(([first, last, number]) => {
    const from = sceneSeconds(data, first), to = sceneSeconds(data, last);
    return {kind, from, to, detail: `${name}: ${plural(number, "operation")} ${verb} ${fromTo(data, from, to)}.`};
  });
  const parts = [...partsOf(node.unserved, "unserved", "did not succeed"), ...partsOf(node.served, "served", "succeeded")];
  const from = Math.min(...parts.map(part => part.from)), to = Math.max(...parts.map(part => part.to));
  const last = node.last_success === null ? null : sceneSeconds(data, node.last_success);
  const short = last === null ? "no success" : `last success at ${clockText(data, last)}`;
  const long = node.failures_since ? `${short}${last === null ? "" : ", then none"} in ${plural(node.failures_since, "operation")}` : short;
  const recovery = data.phases.find(phase => phase.name === "recovery")?.at ?? -Infinity;
  const isDown = node.failures_since > 0 && (last === null || last < recovery);
  return {name, marks: [{kind: "service" + (isDown ? " violation" : ""), from, to, parts, labels: [long, short], hash: hashOf({t: last ?? from}), detail: `${name}: ${long}.`}]};
}

/** Draws the `limit` nodes whose last success is oldest. @param {Run} data @param {Service} service @param {number} limit @returns {import("./marks.js").Picture} */
export function servicePicture(data, service, limit) {
  const nodes = [...service.nodes].sort((a, b) => (a.last_success ?? -1) - (b.last_success ?? -1)).slice(0, limit);
  const rows = nodes.map(node => nodeRow(data, node, node.node ?? (service.total > 1 ? "No node" : "Clients"))).sort((a, b) => naturalOrder(a.name, b.name));
  return {
    times: [...[service.from, service.to].map(time => sceneSeconds(data, time)), ...data.crashes.map(crash => crash.at)], focus: 0,
    notes: ["Blue: operations succeeded. Grey: none did. Blank: none completed."],
    rows: scale => [...clusterRows(data, scale), healingRow(data), ...rows],
  };
}
