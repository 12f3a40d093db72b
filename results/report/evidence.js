// One piece of evidence: its picture, its argument and its operations.

import {OUTCOME_LABELS} from "./colors.js";
import {cycleDrawing} from "./cycle.js";
import {clientOf, timeOfDay} from "./data.js";
import {count, el, plural, table} from "./dom.js";
import {evidencePicture} from "./picture/section.js";
import {answeringNode, checkerSentence, eventLink, orderingPrecision, withoutOmission} from "./quoted.js";
import {fold, shortened} from "./widgets.js";

/** @typedef {import("./data.js").Run} Run */
/** @typedef {import("./quoted.js").Quoted} Quoted */
/** @typedef {{operations: Quoted[], needed: number[], open_writes: number, minimal: boolean}} Counterexample */
/**
 * Evidence other than a cycle. The fields from `window` on come from the linearizability search.
 * @typedef {{sentence: string, parts: import("./quoted.js").Sentences, operations?: Quoted[], window?: Quoted[], context?: Quoted[],
 *   window_optional?: number[], window_omitted?: number, window_start_states?: string[], prefix?: number[],
 *   prefix_length?: number, final_states?: string[], scene?: import("./picture/scene.js").Scene, comparison?: object}} Proof
 */

const UNFOLDED_ROWS = 12;
const UNFOLDED_STEPS = 4;

/** @param {Quoted} op */
function action(op) {
  return op.text.replace(/^process \d+: /, "").replace(/ \(may or may not have happened\)$/, "");
}

/** @param {string[]} states */
function alternatives(states) {
  return states.map((state, n) => [n > 0 && (n + 1 < states.length ? ", " : " or "), el("code", {}, shortened(state))]);
}

/**
 * How far the search got before it found no way to continue.
 * @param {Run} data
 * @param {Proof} proof
 * @param {Quoted[]} operations
 */
function validPrefix(data, proof, operations) {
  const {window_start_states: start = [], final_states: final = [], prefix = [], prefix_length: length = 0} = proof;
  const order = prefix.flatMap(call => operations.filter(op => op.call === call));
  return [
    start.length > 0 && !proof.context?.length && ["Before these operations, the state is ", alternatives(start), "."],
    order.length > 0 && [`The longest valid order has ${plural(length, "operation")}${length > order.length ? ", including" : ""}: `,
      order.map((op, n) => [n > 0 && ", then ", shortened(action(op)), " (", eventLink(data, op), ")"]), "."],
    final.length > 0 && [final.length > 1 ? "Depending on the order, the state is then " : "The state is then ", alternatives(final), "."],
  ].filter(Boolean);
}

/**
 * @param {Run} data
 * @param {Proof} proof
 * @param {Quoted[]} operations
 */
function argument(data, proof, operations) {
  const {sentence} = proof.parts, steps = withoutOmission(proof.parts.steps);
  // The sentence of a search names the operation that it cannot place, and includes the first step.
  const texts = proof.window || !steps.length ? [sentence, ...steps.slice(1)] : steps;
  const items = [...validPrefix(data, proof, operations), ...texts.map(text => checkerSentence(data, text, operations))];
  if (proof.window && steps.length > UNFOLDED_STEPS) {
    const attempts = items.splice(1 - steps.length);
    items.push(el("div", {}, "No concurrent operation can make it possible.",
      fold(`${attempts.length} attempts`, () => el("ul", {class: "argument"}, attempts.map(item => el("li", {}, item))))));
  }
  if (items.length === 1) return [el("h3", {}, "What the checker found"), el("p", {}, items)];
  return [el("h3", {}, "Step by step"), el("ol", {class: "argument"}, items.map(item => el("li", {}, item)))];
}

/**
 * @param {Run} data
 * @param {Quoted[]} operations
 * @param {Proof} proof
 */
function operationTable(data, operations, proof) {
  const precision = orderingPrecision(operations);
  // The transaction checkers name transactions by their order or by their position.
  const naming = /\bT(@|(?=\d))/.exec(proof.sentence.replace(/"[^"]*"/g, ""))?.[0];
  const columns = [{head: "Operation", wide: true}, ...["Client", "Node", "Outcome", "Sent", "Answered", "Sent (UTC)"].map(head => ({head}))];
  const rows = operations.map((op, n) => {
    const node = answeringNode(data, op);
    const isUnderLock = proof.scene?.holds && op.f === "write";
    const worded = (proof.comparison || isUnderLock) && proof.scene?.operations.find(it => it.call === op.call)?.text;
    return [
      [naming && el("b", {}, `${naming}${naming === "T" ? n + 1 : op.call} `), el("code", {}, shortened(worded || action(op)))],
      String(clientOf(data, op.process)), node && shortened(node, 30), OUTCOME_LABELS[op.fate], eventLink(data, op, op.call, precision),
      op.ret === null ? null : eventLink(data, op, op.ret, precision), timeOfDay(data, op.call_time / 1e9),
    ];
  });
  /** @type {(cell: unknown, column: number) => boolean} */
  const isUsed = (_, column) => rows.some(row => row[column] !== null);
  return table(columns.filter(isUsed), rows.map(row => row.filter(isUsed)));
}

/**
 * @param {Run} data
 * @param {Counterexample} smallest
 */
function counterexample(data, smallest) {
  const all = withoutOmission(smallest.operations), precision = orderingPrecision(all);
  const needed = all.filter(op => !smallest.needed.length || smallest.needed.includes(op.call));
  const others = smallest.open_writes + all.length - needed.length, several = needed.length > 1;
  const file = data.files.find(name => name.startsWith("counterexample."));
  const claim = all.length === smallest.operations.length && [
    el("p", {}, several ? `These ${count(needed.length)} operations contradict each other` : "The result of this operation is impossible",
      others > 0 && `, whatever the other ${others === 1 ? "write" : plural(others, "write")} did`, ": ",
      needed.map((op, n) => [n > 0 && ", ", el("code", {}, shortened(action(op))), " (", eventLink(data, op, op.call, precision), ")"]), ".",
      smallest.minimal && several && ` Remove ${needed.length === 2 ? "either" : "any one"} result and the contradiction is gone.`),
  ];
  return [el("h3", {}, "Counterexample"), claim,
    file && el("p", {}, "Download just these operations: ", el("a", {href: file, download: true}, file))];
}

/**
 * @param {Run} data
 * @param {any} evidence an item of `data.evidence`
 * @param {Counterexample | null} smallest
 */
export function evidenceDetails(data, evidence, smallest) {
  if (evidence.transactions) return cycleDrawing(data, evidence);
  /** @type {Proof} */
  const proof = evidence;
  const operations = [proof.context, proof.window ?? proof.operations].flatMap(withoutOmission).sort((a, b) => a.call - b.call);
  const list = () => operationTable(data, operations, proof);
  return [
    evidencePicture(data, evidence),
    argument(data, proof, operations),
    operations.length > UNFOLDED_ROWS ? fold(plural(operations.length, "operation"), list) : operations.length > 0 && list(),
    proof.window_omitted ? el("p", {class: "small muted"}, `Not shown: ${plural(proof.window_omitted, "earlier operation")}.`) : null,
    smallest && counterexample(data, smallest),
  ];
}
