// Describes operations and faults in labels, tooltips and the details below the timeline.

import {OUTCOME_LABELS} from "../colors.js";
import {describe, momentText} from "../data.js";
import {el, facts, milliseconds} from "../dom.js";
import {clipText, nodeList, shortened} from "../widgets.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("../data.js").Operation} Operation */
/** @typedef {import("../data.js").Band | import("../data.js").Reign | import("../incidents.js").Incident} Span */

/** Such as "n4: read r2 → 71". The node comes first, so that a narrow bar still shows it. @param {Operation} op */
export function timelineLabel(op) {
  const result = op.outcome !== "ok" ? OUTCOME_LABELS[op.outcome] : op.output === op.input && op.f !== "read" ? "" : op.output || "null";
  // The result of a transaction repeats its argument.
  const input = op.f === "txn" && op.outcome === "ok" && result ? "" : op.input;
  return [op.node && op.node + ":", op.f, op.key, input, result && "→ " + result].filter(Boolean).join(" ");
}

/** @param {Span} span */
export function timelineSpanLabel(span) {
  if (!("class" in span)) return span.label;
  return (span.label === span.class ? span.class : `${span.class} (${span.kind})`) + (span.nodes.length ? ": " + nodeList(span.nodes) : "") + (span.outcome === "installed" ? "" : " (not confirmed)");
}

/** @param {Run} data @param {Operation} op */
function durationOf(data, op) {
  return op.duration === null ? "never completed" : data.clock.timed ? milliseconds(op.duration * 1e3) : null;
}

/** @param {Run} data @param {number} n */
export function timelineOperationTip(data, n) {
  const op = describe(data, n);
  return [
    el("b", {}, clipText(timelineLabel(op), 120)),
    el("div", {}, `Client ${op.client} · ${OUTCOME_LABELS[op.outcome]}`, op.error && ": " + op.error),
    el("div", {class: "muted"}, [momentText(data, op.start), durationOf(data, op)].filter(Boolean).join(" · ")),
  ];
}

/** @param {Run} data @param {Span} span */
export function timelineSpanTip(data, span) {
  return [
    el("b", {}, timelineSpanLabel(span)),
    el("div", {}, "node" in span ? "As the node itself reported" : "note" in span ? span.note : span.reason),
    el("div", {class: "muted"}, "from " + momentText(data, span.from)),
    el("div", {class: "muted"}, "open" in span && span.open ? "no end was recorded" : "to " + momentText(data, span.to)),
  ];
}

/** @param {Run} data @param {Operation} op */
export function timelineFacts(data, op) {
  const short = (/** @type {string | null} */ text) => text && shortened(text);
  return facts([
    ["Client", String(op.client)], ["Process", op.process === op.client ? null : String(op.process)], ["Node", op.node], ["Key", short(op.key)],
    ["Argument", short(op.input)], ["Result", short(op.output === "" ? "null" : op.output)],
    ["Outcome", el("span", {title: `"${op.outcome}" in the history`}, OUTCOME_LABELS[op.outcome])], ["Error", short(op.error)],
    ["Start", data.clock.timed ? momentText(data, op.start, 1e-6) : null], ["Duration", durationOf(data, op)],
    ["Events in the history", op.position + (op.completion === null ? "" : " and " + op.completion)],
  ]);
}
