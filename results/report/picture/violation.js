// The picture of one piece of evidence: operations by node and client, with holds, losses, attempts and the gap.

import {clientOf, clockText} from "../data.js";
import {count, milliseconds, plural} from "../dom.js";
import {hashOf} from "../view.js";
import {clusterRows} from "./cluster.js";
import {jobPicture} from "./job.js";
import {fromTo, sceneSeconds} from "./labels.js";
import {valueRow} from "./values.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./marks.js").Mark} Mark */
/** @typedef {import("./marks.js").Row} Row */
/** @typedef {import("./scene.js").Scene} Scene */
/** @typedef {import("./scene.js").SceneOperation} SceneOperation */

const ROLES = ["reveals", "contradicts", "foreign", "context", "optional"];
/** A fault that ended up to this many seconds before the operations is brought into view. */
const RECENT = 2;
const HOLD_ENDS = {
  release: "until its release at",
  lease: "until its lease ends at",
  paused: "until it is paused at",
  lost: "at least until",
  open: "at least until",
};

/** The most important operations come first. @param {Scene} scene */
function byImportance({operations}) {
  const last = operations.find(op => op.role === "reveals")?.call ?? 0;
  return [...operations].sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || Math.abs(a.call - last) - Math.abs(b.call - last));
}

/** @param {Run} data @param {SceneOperation} op @param {number} precision @returns {Mark} */
function operationMark(data, op, precision) {
  const from = sceneSeconds(data, op.from), to = op.to === null ? Infinity : sceneSeconds(data, op.to);
  const text = op.text + {ok: "", fail: ", failed", info: ", unknown outcome"}[op.status];
  const labels = [text];
  if (op.role === "foreign") labels.unshift(`${text} while another client holds the lock`, `${text} by another client`);
  if (op.role === "contradicts" && op.status === "ok" && data.clock.timed) {
    labels.unshift(`${text}, ${["read", "final-read"].includes(op.f) ? "answered" : "acknowledged"} at ${clockText(data, to, precision)}`);
  }
  const when = op.to === null ? `sent at ${clockText(data, from, precision)}` : fromTo(data, from, to, precision);
  const node = op.node === null ? "" : op.status === "ok" ? `, answered by ${op.node}` : `, sent to ${op.node}`;
  return {
    kind: `op ${op.status} ${op.role === "reveals" ? "violation" : op.role}`, from, to,
    labels: op.role === "reveals" ? labels.map(label => "✕ " + label) : labels,
    alignEnd: op.to !== null && (op.role !== "reveals" || op.f === "acquire"),
    // A sample may lack the operations that are not part of the evidence.
    hash: hashOf(data.ops.sampled && !data.ops.call.includes(op.call) ? {t: from} : {op: op.call}),
    detail: `Client ${clientOf(data, op.process)}: ${op.role === "foreign" ? labels[0] : text}${op.error ? ` (${op.error})` : ""}${node}, ${when}.`
      + (op.role === "reveals" ? " This operation shows the violation." : ""),
  };
}

/** @param {Run} data @param {import("./scene.js").Hold} hold @param {string} object @returns {Mark} */
function holdMark(data, hold, object) {
  const from = sceneSeconds(data, hold.from), to = sceneSeconds(data, hold.to);
  const holds = `holds ${object}${hold.shared ? " for reading" : ""}`, until = `${HOLD_ENDS[hold.end]} ${clockText(data, to)}`;
  const servers = hold.grant.granted_by;
  const withServers = servers ? [`${holds} ${until}, granted by ${servers}`, `granted by ${servers}`] : [];
  return {
    kind: "hold", from, to, labels: [...withServers, `${holds} ${until}`, `holds ${until}`, `holds until ${clockText(data, to)}`], hash: hashOf({from, to}),
    detail: `Client ${clientOf(data, hold.grant.process)} ${holds} from ${clockText(data, from)} ${until}.`,
  };
}

/** @param {Run} data @param {NonNullable<Scene["stall"]>} stall @returns {Mark} */
function stallMark(data, stall) {
  const from = sceneSeconds(data, stall.from), to = sceneSeconds(data, stall.to);
  const short = `stalls for ${milliseconds((to - from) * 1e3)}`, long = `${short}, longer than its lease`;
  return {
    kind: "stall", from, to, labels: [long, short], hash: hashOf({from, to}),
    detail: `Client ${clientOf(data, stall.process)} ${long}, ${fromTo(data, from, to)}.`,
  };
}

/** @param {Run} data @param {import("./scene.js").Losses} losses @returns {Row} */
function lossRow(data, losses) {
  const known = losses.only_read ? "acknowledged or read" : "acknowledged";
  const marks = losses.batches.map(batch => {
    const parts = batch.marks.map(mark => {
      const from = sceneSeconds(data, mark.from), to = sceneSeconds(data, mark.to);
      return {kind: "acknowledged", from, to, detail: `Element ${mark.element}${mark.count > 1 ? ` and ${count(mark.count - 1)} more` : ""}: ${known} ${fromTo(data, from, to)}.`};
    });
    const from = parts[0].from, to = sceneSeconds(data, batch.missed);
    const what = batch.count === 1 ? `Element ${batch.marks[0].element}` : plural(batch.count, "element");
    const fate = losses.queue ? "never dequeued" : `missing at ${clockText(data, to)}`;
    const sentence = `${what} ${known} ${fromTo(data, from, parts[parts.length - 1].to)}, ${fate}`;
    const short = [`${batch.count === 1 ? what : count(batch.count)} ${fate}`];
    return {kind: "loss", from, to, parts, labels: losses.batches.length > 1 ? short : [sentence, ...short], hash: hashOf({t: to}), detail: sentence + "."};
  });
  return {name: "Missing", note: plural(losses.count, "element"), marks};
}

/** @param {Run} data @param {any} evidence @param {Mark} [earlier] @param {Mark} [later] @returns {?Mark} */
function gapMark(data, evidence, earlier, later) {
  const {overlap, gap, holds} = /** @type {Scene} */ (evidence.scene);
  if (overlap) {
    const from = sceneSeconds(data, overlap.from), to = sceneSeconds(data, overlap.to);
    const who = evidence.problem === "held-twice" ? "Held twice" : `${overlap.holders} holders`;
    const label = data.clock.timed ? `${who} for ${milliseconds((to - from) * 1e3)}` : who;
    return {kind: "gap", from, to, joins: [], labels: [label], detail: `${label}, ${fromTo(data, from, to)}.`};
  }
  if (!earlier || !later || holds || earlier.to > later.from) return null;
  const label = data.clock.timed && gap ? `${gap} later` : "later";
  return {kind: "gap", from: earlier.to, to: later.from, joins: [earlier, later], labels: [label],
    detail: `After the answer to ${earlier.labels.at(-1)}, the operation that contradicts it began ${label}.`};
}

/** One row for each client on each node. @param {Run} data @param {[SceneOperation, Mark][]} marks @returns {Row[]} */
function clientRows(data, marks) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  for (const [{node, process}, mark] of marks) {
    const client = clientOf(data, process);
    const row = rows.get(`${client} ${node}`) ?? (node === null ? {name: `Client ${client}`, marks: []} : {name: node, note: `client ${client}`, marks: []});
    rows.set(`${client} ${node}`, {...row, marks: [...row.marks, mark]});
  }
  return [...rows.values()].sort((a, b) => a.marks[0].from - b.marks[0].from);
}

/** Draws at most `limit` operations. @param {Run} data @param {any} evidence @param {number} limit @returns {import("./marks.js").Picture} */
export function violationPicture(data, evidence, limit) {
  const scene = /** @type {Scene} */ (evidence.scene);
  const operations = byImportance(scene).slice(0, limit);
  const key = operations.slice(0, operations[1]?.role === "contradicts" ? 2 : 4).filter(op => op.to !== null).flatMap(op => [op.from, op.to ?? op.from]);
  const focus = key.length ? sceneSeconds(data, Math.max(...key) - Math.min(...key)) : 0;
  const precision = focus < 0.002 ? 1e-6 : 1e-3;
  const marks = operations.map(op => operationMark(data, op, precision));
  const holds = (scene.holds ?? []).filter(hold => operations.some(op => op.process === hold.grant.process));
  const held = holds.map(hold => holdMark(data, hold, evidence.problem === "too-many-holders" ? "a permit" : "the lock"));
  const owners = [...holds.map(hold => hold.grant), ...operations];
  const rows = clientRows(data, [...held, ...marks].map((mark, n) => [owners[n], mark]));
  const {stall} = scene, stalled = marks[operations.findIndex(op => op.process === stall?.process)];
  if (stall) rows.find(row => row.marks.includes(stalled))?.marks.push(stallMark(data, stall));
  const [earlier, later] = ["contradicts", "reveals"].map(role => marks[operations.findIndex(op => op.role === role)]);
  const gap = gapMark(data, evidence, earlier, later);
  if (gap) {
    const ends = [earlier, later].map(mark => rows.findIndex(row => row.marks.includes(mark)));
    rows.splice(scene.overlap ? rows.length : Math.min(...ends) + 1, 0, {name: "", marks: [gap]});
  }
  const losses = data.losses[scene.losses ?? -1];
  if (losses) rows.unshift(lossRow(data, losses));
  const job = scene.job && jobPicture(data, scene.job);
  rows.push(...job?.rows ?? []);
  const times = rows.flatMap(row => row.marks).flatMap(mark => [mark.from, mark.to]).filter(Number.isFinite);
  const start = Math.min(...times);
  const fault = data.faults.filter(band => band.from <= Math.max(...times) && band.to > start - RECENT).at(-1);
  if (fault && fault.from < start) times.push(fault.from, Math.min(fault.to, start));
  const notes = [
    ...job?.notes ?? [],
    losses && "Blue marks: when the missing elements were " + (losses.only_read ? "acknowledged or read." : "acknowledged."),
    scene.values && "The value also follows from operations that are not drawn.",
    holds.length && "A hold is drawn only while the history proves it.",
    operations.some(op => op.role === "optional") && "Dashed operations: context only.",
    operations.some(op => op.to === null) && "An operation with an unknown outcome may take effect at any later time.",
  ].filter(Boolean);
  return {
    times, focus: losses ? 0 : job?.focus ?? focus, notes, shade: scene.overlap && gap ? gap : undefined,
    rows: scale => [...clusterRows(data, scale), ...rows, ...(scene.values ? [valueRow(data, scene.values, scale, precision)] : [])],
  };
}
